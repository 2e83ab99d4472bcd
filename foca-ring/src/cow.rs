//! Copy-on-write storage with the auto traits and the variance of a `Box`.
//!
//! A type that contains an `Arc<T>` is `Send` or `Sync` only if `T` is both. To avoid that, a
//! shared value is stored with its type erased, and only [`Cow::into_shared`] requires those
//! bounds.

use alloc::boxed::Box;
#[cfg(target_has_atomic = "ptr")]
use alloc::sync::Arc;
use core::fmt;
use core::ops::Deref;
#[cfg(target_has_atomic = "ptr")]
use core::{any::Any, panic::AssertUnwindSafe, panic::RefUnwindSafe};

/// A value that is either owned, or shared with clones.
#[derive(Clone)]
pub(crate) enum Cow<T> {
    Owned(Box<T>),
    #[cfg(target_has_atomic = "ptr")]
    Shared {
        /// The shared value, which is always an `AssertUnwindSafe<T>` with its type erased. It can
        /// be marked unwind safe, because the `Owned` variant already requires that `T` is unwind
        /// safe for the enum to be.
        value: Arc<dyn Any + Send + Sync + RefUnwindSafe>,
        downcast: fn(&dyn Any) -> Option<&T>,
    },
}

impl<T> Cow<T> {
    pub(crate) fn new(value: T) -> Self {
        Self::Owned(Box::new(value))
    }

    /// Makes future clones share the value instead of copying it.
    #[cfg(target_has_atomic = "ptr")]
    pub(crate) fn into_shared(self) -> Self
    where
        T: Send + Sync + 'static,
    {
        match self {
            Self::Owned(value) => Self::Shared {
                value: Arc::new(AssertUnwindSafe(*value)),
                downcast: |value| Some(&value.downcast_ref::<AssertUnwindSafe<T>>()?.0),
            },
            Self::Shared { .. } => self,
        }
    }

    /// Returns the value for modification, after copying it if it is shared.
    pub(crate) fn make_mut(&mut self) -> &mut T
    where
        T: Clone,
    {
        match self {
            Self::Owned(value) => value,
            #[cfg(target_has_atomic = "ptr")]
            Self::Shared { .. } => {
                *self = Self::new(T::clone(self));
                self.make_mut()
            }
        }
    }
}

impl<T> Deref for Cow<T> {
    type Target = T;

    fn deref(&self) -> &T {
        match self {
            Self::Owned(value) => value,
            #[cfg(target_has_atomic = "ptr")]
            Self::Shared { value, downcast } => downcast(&**value).expect("the value is a `T`"),
        }
    }
}

impl<T: fmt::Debug> fmt::Debug for Cow<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        T::fmt(self, f)
    }
}
