//! Macros shared by the error types.

/// Implements `Error` for a type that has `Display`, and a conversion to an
/// [`io::Error`](std::io::Error) of the given kind. `Debug` prints the message, so that returning
/// the error from `main` is readable. Each variant listed after `from` gets a conversion from the
/// error that it wraps.
macro_rules! impl_error {
    ($error:ty, $kind:ident $(, from $variant:ident($source:ty))*) => {
        impl std::fmt::Debug for $error {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                std::fmt::Display::fmt(self, f)
            }
        }

        impl std::error::Error for $error {}

        impl From<$error> for std::io::Error {
            fn from(error: $error) -> Self {
                Self::new(std::io::ErrorKind::$kind, error)
            }
        }

        $(impl From<$source> for $error {
            fn from(error: $source) -> Self {
                Self::$variant(error)
            }
        })*
    };
}

pub(crate) use impl_error;
