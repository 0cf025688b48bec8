//! [`HeaderList`]: the headers of one record, parsed within a memory bound.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;

use serde::Deserialize;
use serde::de::{Deserializer, SeqAccess, Visitor};
use trimaran_types::limits::RECORD_HEADERS_MAX;

use crate::json_scalar::{decode_base64, malformed};
use crate::{DraftHeader, RecordError};

/// The JSON form of a header in one version of the API.
pub(crate) trait JsonHeader<'a> {
    /// Returns the name, and the value in base64.
    fn into_parts(self) -> (Cow<'a, str>, Option<Cow<'a, str>>);
}

/// A JSON array of headers of the form `H`. All of them are validated and counted, but none beyond
/// the limit is stored.
pub(crate) struct HeaderList<'a, H> {
    headers: Vec<DraftHeader<'a>>,
    count: usize,
    has_invalid_value: bool,
    form: PhantomData<H>,
}

impl<H> Default for HeaderList<'_, H> {
    fn default() -> Self {
        Self {
            headers: Vec::new(),
            count: 0,
            has_invalid_value: false,
            form: PhantomData,
        }
    }
}

impl<'a, H> HeaderList<'a, H> {
    /// Fails if a value is not base64.
    pub(crate) fn check_values(&self) -> Result<(), RecordError> {
        if self.has_invalid_value {
            return Err(malformed("a header's value", "it is not a base64 string"));
        }
        Ok(())
    }

    /// Returns the headers. Too many headers take precedence over an invalid value.
    pub(crate) fn into_headers(self) -> Result<Vec<DraftHeader<'a>>, RecordError> {
        if self.count > RECORD_HEADERS_MAX {
            let headers = self.count;
            return Err(RecordError::TooManyHeaders { headers });
        }
        self.check_values()?;
        Ok(self.headers)
    }
}

impl<'de, 'a, H: Deserialize<'de> + JsonHeader<'a>> Deserialize<'de> for HeaderList<'a, H> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(Self::default())
    }
}

impl<'de, 'a, H: Deserialize<'de> + JsonHeader<'a>> Visitor<'de> for HeaderList<'a, H> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a sequence")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut seq: A) -> Result<Self, A::Error> {
        while let Some(header) = seq.next_element::<H>()? {
            let (name, text) = header.into_parts();
            let value = text.as_deref().and_then(decode_base64);
            self.has_invalid_value |= text.is_some() && value.is_none();
            self.count += 1;
            if self.count <= RECORD_HEADERS_MAX {
                self.headers.push(DraftHeader { name, value });
            }
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DataKind;
    use crate::v2::parse_records;
    use crate::v3::{BadRecord, parse_record};

    impl<'a> JsonHeader<'a> for &'a str {
        fn into_parts(self) -> (Cow<'a, str>, Option<Cow<'a, str>>) {
            (self.into(), None)
        }
    }

    /// Returns a record with `valid` valid headers, followed by `last`.
    fn record(valid: usize, last: &str) -> String {
        let headers = r#"{"name":"h"},"#.repeat(valid);
        format!(r#"{{"headers":[{headers}{last}]}}"#)
    }

    fn v2_error(record: &str) -> String {
        let body = format!(r#"{{"records":[{record}]}}"#);
        let error = parse_records(body.as_bytes(), DataKind::Json).unwrap_err();
        error.body.message
    }

    fn v3_error(record: &str) -> String {
        match parse_record(record.as_bytes()) {
            Err(BadRecord::Record(error)) => error.to_string(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn headers_beyond_the_limit_are_counted_but_not_stored() {
        let json = serde_json::to_string(&vec!["h"; 5_000]).unwrap();
        let list: HeaderList<'_, &str> = serde_json::from_str(&json).unwrap();
        assert_eq!(list.headers.len(), RECORD_HEADERS_MAX);
        let expected = RecordError::TooManyHeaders { headers: 5_000 };
        assert_eq!(list.into_headers(), Err(expected));
    }

    #[test]
    fn limit_is_inclusive_and_its_error_states_the_count() {
        let full = record(RECORD_HEADERS_MAX - 1, r#"{"name":"h"}"#);
        let parsed = parse_record(full.as_bytes()).unwrap();
        assert_eq!(parsed.draft.headers.len(), RECORD_HEADERS_MAX);
        let excessive = record(RECORD_HEADERS_MAX, r#"{"name":"h"}"#);
        let expected = "it has 1001 headers, the limit is 1000";
        assert_eq!(v2_error(&excessive), format!("record 0: {expected}"));
        assert_eq!(v3_error(&excessive), expected);
    }

    #[test]
    fn headers_beyond_the_limit_are_still_validated() {
        let unknown_field = record(2_000, r#"{"name":"h","colour":1}"#);
        assert!(v2_error(&unknown_field).contains("Unrecognized field: colour"));
        assert!(v3_error(&unknown_field).contains("Unrecognized field: colour"));
        // Only v3 checks the values before the count.
        let invalid_value = record(2_000, r#"{"name":"h","value":"%"}"#);
        assert!(v2_error(&invalid_value).contains("2001 headers"));
        assert!(v3_error(&invalid_value).contains("not a base64 string"));
    }
}
