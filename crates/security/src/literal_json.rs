//! [`LiteralJson`]: deserialises untrusted JSON of any shape.

use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

/// A JSON value that is deserialised as it was written. Use it instead of [`Value`] for requests.
///
/// `Value` replaces an object that begins with the key `$serde_json::private::RawValue` by the JSON
/// in that key's string, which it parses with a new recursion limit. Nested strings can therefore
/// overflow the stack.
#[derive(Debug)]
pub struct LiteralJson(pub Value);

impl<'de> Deserialize<'de> for LiteralJson {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ValueVisitor).map(Self)
    }
}

struct ValueVisitor;

impl<'de> Visitor<'de> for ValueVisitor {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, flag: bool) -> Result<Value, E> {
        Ok(Value::from(flag))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Value, E> {
        Ok(Value::from(number))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Value, E> {
        Ok(Value::from(number))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Value, E> {
        Ok(Value::from(number))
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        Ok(Value::from(text))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        while let Some(LiteralJson(item)) = seq.next_element::<LiteralJson>()? {
            items.push(item);
        }
        Ok(Value::Array(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value, A::Error> {
        let mut members = Map::new();
        while let Some((key, LiteralJson(value))) = map.next_entry::<String, LiteralJson>()? {
            members.insert(key, value);
        }
        Ok(Value::Object(members))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn raw_value_key_of_serde_json_is_an_ordinary_key() {
        let wrapped = json!({ "$serde_json::private::RawValue": "[1]" });
        let expected = json!({ "a": [null, true, -1, u64::MAX, 0.5, "b\n", wrapped] });
        let parsed: LiteralJson = serde_json::from_str(&expected.to_string()).unwrap();
        assert_eq!(parsed.0, expected);
    }
}
