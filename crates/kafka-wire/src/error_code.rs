//! [`ErrorCode`]: the error field of a response.

use trimaran_types::KafkaError;

/// An error code as it is sent. The default is [`Self::NONE`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[repr(transparent)]
pub struct ErrorCode(pub i16);

impl ErrorCode {
    /// The code for success.
    pub const NONE: Self = Self(0);
}

impl From<KafkaError> for ErrorCode {
    fn from(error: KafkaError) -> Self {
        Self(error.code())
    }
}

impl From<Option<KafkaError>> for ErrorCode {
    fn from(error: Option<KafkaError>) -> Self {
        error.map_or(Self::NONE, Self::from)
    }
}

impl<T> From<&Result<T, KafkaError>> for ErrorCode {
    fn from(result: &Result<T, KafkaError>) -> Self {
        result.as_ref().err().copied().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn success_converts_to_zero_and_an_error_to_its_code() {
        let error = KafkaError::UnknownTopicId;
        assert_eq!(ErrorCode::from(&Ok(7)), ErrorCode(0));
        assert_eq!(ErrorCode::from(&Err::<(), _>(error)), ErrorCode(100));
    }
}
