//! [`Attachments`]: values that the layers above keep for one connection, such as a cached login.

use std::any::Any;
use std::fmt;
use std::sync::OnceLock;

/// At most one value of each type. It is a list that only grows, so a lookup takes no lock.
#[derive(Default)]
pub(crate) struct Attachments(OnceLock<Box<Attachment>>);

struct Attachment {
    value: Box<dyn Any + Send + Sync>,
    rest: Attachments,
}

impl Attachments {
    /// Returns the value of type `T`, and creates it on the first call.
    pub(crate) fn get_or_default<T: Default + Send + Sync + 'static>(&self) -> &T {
        let first = self.0.get_or_init(|| {
            Box::new(Attachment {
                value: Box::new(T::default()),
                rest: Self::default(),
            })
        });
        match first.value.downcast_ref() {
            Some(value) => value,
            None => first.rest.get_or_default(),
        }
    }
}

/// Omits the values, which may hold credentials.
impl fmt::Debug for Attachments {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Attachments")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_type_has_one_value() {
        let attachments = Attachments::default();
        attachments.get_or_default::<OnceLock<u8>>().set(1).unwrap();
        attachments.get_or_default::<OnceLock<i8>>().set(2).unwrap();
        assert_eq!(attachments.get_or_default::<OnceLock<u8>>().get(), Some(&1));
        assert_eq!(attachments.get_or_default::<OnceLock<i8>>().get(), Some(&2));
    }
}
