//! Finds a field of a JSON object in one pass, which also validates the object.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::value::RawValue;

/// Returns the last field of `object` that is called `name`. Returns `None` if there is no such
/// field, or `object` is not exactly one valid JSON object.
pub(super) fn find_field<'a>(object: &'a str, name: &str) -> Option<&'a RawValue> {
    let mut parser = serde_json::Deserializer::from_str(object);
    let field = parser.deserialize_map(FieldFinder(name)).ok()?;
    parser.end().ok().and(field)
}

struct FieldFinder<'a>(&'a str);

impl<'de> Visitor<'de> for FieldFinder<'_> {
    type Value = Option<&'de RawValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Self::Value, A::Error> {
        let mut value = None;
        while let Some(is_match) = fields.next_key_seed(NameMatcher(self.0))? {
            if is_match {
                value = Some(fields.next_value()?);
            } else {
                fields.next_value::<IgnoredAny>()?;
            }
        }
        Ok(value)
    }
}

/// Compares a field name with the given one, without copying it.
struct NameMatcher<'a>(&'a str);

impl<'de> DeserializeSeed<'de> for NameMatcher<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<bool, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl Visitor<'_> for NameMatcher<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a field name")
    }

    fn visit_str<E>(self, name: &str) -> Result<bool, E> {
        Ok(name == self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_last_top_level_field_of_a_valid_object() {
        for (text, expected) in [
            (r#"{"a":{"k":1},"k" : [2, 3] ,"kk":4}"#, Some("[2, 3]")),
            (r#"{"k":1,"\u006b":2}"#, Some("2")),
            (r#"{"k":null}"#, Some("null")),
            (r#"{"a":{"k":1}}"#, None),
            (r#"{"k":1,"a":tru}"#, None),
            (r#"{"k":1,}"#, None),
            (r#"{"k":1}{"k":2}"#, None),
            (r#"{"k":1"#, None),
            (r#"["k"]"#, None),
        ] {
            assert_eq!(find_field(text, "k").map(RawValue::get), expected, "{text}");
        }
    }
}
