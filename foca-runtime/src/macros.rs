//! What all errors of this crate share.

/// Makes a type with `Display` an error. Its `Debug` is the same text, for programs that return it
/// from `main`, and it converts to an [`io::Error`](std::io::Error) of this kind.
macro_rules! plain_error {
    ($error:ty, $kind:ident) => {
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
    };
}

pub(crate) use plain_error;
