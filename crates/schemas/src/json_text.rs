//! A JSON value that preserves the order of keys and the spelling of numbers.
//!
//! Canonical texts need both. `serde_json` offers them only through features that would change the
//! JSON of every other crate in the workspace.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use crate::limits::JSON_SCHEMA_DEPTH_MAX;
use crate::{DataError, SchemaError};

/// A JSON value that borrows from its text. `Display` prints it without whitespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OrderedJson<'a> {
    Null,
    Bool(bool),
    /// A number as it was written.
    Number(Cow<'a, str>),
    String(Cow<'a, str>),
    Array(Vec<OrderedJson<'a>>),
    Object(Vec<Member<'a>>),
}

/// A key of an object and its value.
pub(crate) type Member<'a> = (Cow<'a, str>, OrderedJson<'a>);

impl<'a> OrderedJson<'a> {
    /// Parses the text of a schema. A repeated key has its first position and its last value.
    pub(crate) fn parse_schema(text: &'a str, depth_max: usize) -> Result<Self, SchemaError> {
        check_schema_depth(text, depth_max)?;
        let mut value = Self::parse_data(text, depth_max)
            .map_err(|error| SchemaError::Invalid(error.message))?;
        value.visit_objects(merge_repeated_keys);
        Ok(value)
    }

    /// Parses JSON with at most `depth_max` nested arrays and objects. Repeated keys are retained.
    pub(crate) fn parse_data(text: &'a str, depth_max: usize) -> Result<Self, DataError> {
        let mut parser = Parser {
            text,
            position: 0,
            depth_max,
        };
        let value = parser.value(0)?;
        match parser.peek_token() {
            None => Ok(value),
            Some(_) => Err(parser.error("the end of the text")),
        }
    }

    /// Returns the last value of `key`, if this is an object that has the key.
    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        let Self::Object(members) = self else {
            return None;
        };
        let member = members.iter().rev().find(|(name, _)| name == key);
        member.map(|(_, value)| value)
    }

    pub(crate) fn as_str(&self) -> Option<&str> {
        match self {
            Self::String(text) => Some(text),
            _ => None,
        }
    }

    /// Sorts the keys of all objects, at every depth.
    pub(crate) fn sort_keys(&mut self) {
        self.visit_objects(|members| members.sort_by(|a, b| a.0.cmp(&b.0)));
    }

    /// Returns a copy that does not borrow from the text.
    pub(crate) fn to_static(&self) -> OrderedJson<'static> {
        let own = |text: &str| -> Cow<'static, str> { Cow::Owned(text.to_owned()) };
        match self {
            Self::Null => OrderedJson::Null,
            Self::Bool(value) => OrderedJson::Bool(*value),
            Self::Number(text) => OrderedJson::Number(own(text)),
            Self::String(text) => OrderedJson::String(own(text)),
            Self::Array(items) => OrderedJson::Array(items.iter().map(Self::to_static).collect()),
            Self::Object(members) => OrderedJson::Object(
                members
                    .iter()
                    .map(|(key, value)| (own(key), value.to_static()))
                    .collect(),
            ),
        }
    }

    fn visit_objects(&mut self, visit: fn(&mut Vec<Member<'a>>)) {
        match self {
            Self::Array(items) => {
                for item in items {
                    item.visit_objects(visit);
                }
            }
            Self::Object(members) => {
                visit(members);
                for (_, value) in members {
                    value.visit_objects(visit);
                }
            }
            _ => {}
        }
    }
}

/// Returns whether two canonical texts of Avro or JSON Schema are equal, except for the spelling of numbers
/// with a fraction or an exponent. A registry in Java stores `0.0001` as `1.0E-4`.
pub fn differ_only_in_fractions(one: &str, other: &str) -> bool {
    let parse = |text| OrderedJson::parse_data(text, JSON_SCHEMA_DEPTH_MAX);
    match (parse(one), parse(other)) {
        (Ok(one), Ok(other)) => has_same_value(&one, &other),
        _ => false,
    }
}

fn has_same_value(one: &OrderedJson<'_>, other: &OrderedJson<'_>) -> bool {
    let fraction = |text: &str| {
        let number = text.parse::<f64>().ok().filter(|it| it.is_finite());
        // The digits tell apart numbers that round to the same double.
        let mantissa = text.split(['e', 'E']).next()?.replace(['-', '.'], "");
        let digits = mantissa.trim_matches('0').to_owned();
        Some((number.filter(|_| text.contains(['.', 'e', 'E']))?, digits))
    };
    match (one, other) {
        (OrderedJson::Number(one), OrderedJson::Number(other)) => {
            one == other || fraction(one).is_some_and(|number| fraction(other) == Some(number))
        }
        (OrderedJson::Array(one), OrderedJson::Array(other)) => {
            let mut pairs = one.iter().zip(other);
            one.len() == other.len() && pairs.all(|(one, other)| has_same_value(one, other))
        }
        (OrderedJson::Object(one), OrderedJson::Object(other)) => {
            let mut pairs = one.iter().zip(other);
            one.len() == other.len()
                && pairs.all(|(one, other)| one.0 == other.0 && has_same_value(&one.1, &other.1))
        }
        _ => one == other,
    }
}

pub(crate) fn check_schema_depth(text: &str, depth_max: usize) -> Result<(), SchemaError> {
    if exceeds_depth(text.as_bytes(), depth_max) {
        return Err(SchemaError::TooLarge(format!(
            "the schema is nested more than {depth_max} levels deep; define nested \
             types separately and refer to them by name"
        )));
    }
    Ok(())
}

fn merge_repeated_keys(members: &mut Vec<Member<'_>>) {
    let mut positions = BTreeMap::new();
    for (key, value) in std::mem::take(members) {
        let position: usize = *positions.entry(key.clone()).or_insert(members.len());
        match members.get_mut(position) {
            Some(member) => member.1 = value,
            None => members.push((key, value)),
        }
    }
}

impl fmt::Display for OrderedJson<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quote = |text: &str| serde_json::to_string(text).map_err(|_| fmt::Error);
        let separator = |index: usize| if index == 0 { "" } else { "," };
        match self {
            Self::Null => f.write_str("null"),
            Self::Bool(value) => write!(f, "{value}"),
            Self::Number(text) => f.write_str(text),
            Self::String(text) => f.write_str(&quote(text)?),
            Self::Array(items) => {
                f.write_str("[")?;
                for (index, item) in items.iter().enumerate() {
                    write!(f, "{}{item}", separator(index))?;
                }
                f.write_str("]")
            }
            Self::Object(members) => {
                f.write_str("{")?;
                for (index, (key, value)) in members.iter().enumerate() {
                    write!(f, "{}{}:{value}", separator(index), quote(key)?)?;
                }
                f.write_str("}")
            }
        }
    }
}

/// Returns whether JSON text nests more than `depth_max` arrays and objects. The scan does not
/// recurse, and the text need not be valid.
pub(crate) fn exceeds_depth(text: &[u8], depth_max: usize) -> bool {
    let mut depth = 0_usize;
    let mut in_string = false;
    let mut bytes = text.iter();
    while let Some(byte) = bytes.next() {
        match (*byte, in_string) {
            (b'"', _) => in_string = !in_string,
            (b'\\', true) => {
                bytes.next();
            }
            (b'[' | b'{', false) if depth == depth_max => return true,
            (b'[' | b'{', false) => depth += 1,
            (b']' | b'}', false) => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    false
}

struct Parser<'a> {
    text: &'a str,
    position: usize,
    depth_max: usize,
}

impl<'a> Parser<'a> {
    fn value(&mut self, depth: usize) -> Result<OrderedJson<'a>, DataError> {
        match self.peek_token() {
            Some(b'[' | b'{') if depth == self.depth_max => Err(DataError::new(format!(
                "the JSON is nested more than {depth} levels deep"
            ))),
            Some(b'[') => {
                let items = self.list(b']', |parser| parser.value(depth + 1))?;
                Ok(OrderedJson::Array(items))
            }
            Some(b'{') => {
                let members = self.list(b'}', |parser| parser.member(depth + 1))?;
                Ok(OrderedJson::Object(members))
            }
            Some(b'"') => self.string().map(OrderedJson::String),
            Some(b'-' | b'0'..=b'9') => self.number(),
            Some(b't') => self.keyword("true", OrderedJson::Bool(true)),
            Some(b'f') => self.keyword("false", OrderedJson::Bool(false)),
            _ => self.keyword("null", OrderedJson::Null),
        }
    }

    /// Parses the elements between the opening bracket at the current position and `close`.
    fn list<T>(
        &mut self,
        close: u8,
        element: impl Fn(&mut Self) -> Result<T, DataError>,
    ) -> Result<Vec<T>, DataError> {
        self.position += 1;
        let mut elements = Vec::new();
        while !self.skip_token(close) {
            if !elements.is_empty() && !self.skip_token(b',') {
                return Err(self.error("a comma or a closing bracket"));
            }
            elements.push(element(self)?);
        }
        Ok(elements)
    }

    fn member(&mut self, depth: usize) -> Result<Member<'a>, DataError> {
        if self.peek_token() != Some(b'"') {
            return Err(self.error("a key in double quotes"));
        }
        let key = self.string()?;
        if !self.skip_token(b':') {
            return Err(self.error("a colon"));
        }
        Ok((key, self.value(depth)?))
    }

    fn string(&mut self) -> Result<Cow<'a, str>, DataError> {
        let text = self.text;
        let start = self.position;
        let mut end = start + 1;
        let mut has_escapes = false;
        loop {
            match text.as_bytes().get(end) {
                Some(b'"') => break,
                Some(b'\\') => {
                    has_escapes = true;
                    end += 2;
                }
                Some(0x20..) => end += 1,
                _ => return Err(self.error("a terminated string without control characters")),
            }
        }
        let value = if has_escapes {
            let unescaped = serde_json::from_str::<String>(&text[start..=end]);
            Cow::Owned(unescaped.map_err(|_| self.error("a string with valid escapes"))?)
        } else {
            Cow::Borrowed(&text[start + 1..end])
        };
        self.position = end + 1;
        Ok(value)
    }

    fn number(&mut self) -> Result<OrderedJson<'a>, DataError> {
        let text = self.text;
        let start = self.position;
        self.skip_byte(b'-');
        if !self.skip_byte(b'0') {
            self.digits()?;
        }
        if self.skip_byte(b'.') {
            self.digits()?;
        }
        if self.skip_byte(b'e') || self.skip_byte(b'E') {
            if !self.skip_byte(b'+') {
                self.skip_byte(b'-');
            }
            self.digits()?;
        }
        Ok(OrderedJson::Number(text[start..self.position].into()))
    }

    fn digits(&mut self) -> Result<(), DataError> {
        let start = self.position;
        while matches!(self.peek_byte(), Some(b'0'..=b'9')) {
            self.position += 1;
        }
        if self.position == start {
            return Err(self.error("a digit"));
        }
        Ok(())
    }

    fn keyword(
        &mut self,
        word: &str,
        value: OrderedJson<'a>,
    ) -> Result<OrderedJson<'a>, DataError> {
        if !self.text[self.position..].starts_with(word) {
            return Err(self.error("a value"));
        }
        self.position += word.len();
        Ok(value)
    }

    fn peek_byte(&self) -> Option<u8> {
        self.text.as_bytes().get(self.position).copied()
    }

    /// Skips whitespace and returns the next byte.
    fn peek_token(&mut self) -> Option<u8> {
        while matches!(self.peek_byte(), Some(b' ' | b'\t' | b'\r' | b'\n')) {
            self.position += 1;
        }
        self.peek_byte()
    }

    fn skip_byte(&mut self, byte: u8) -> bool {
        let is_next = self.peek_byte() == Some(byte);
        self.position += usize::from(is_next);
        is_next
    }

    fn skip_token(&mut self, byte: u8) -> bool {
        self.peek_token();
        self.skip_byte(byte)
    }

    #[cold]
    fn error(&self, expected: &str) -> DataError {
        let before = &self.text[..self.position];
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
        DataError::new(format!(
            "invalid JSON at line {line}, column {column}: expected {expected}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printing_preserves_key_order_and_numbers() {
        let text = r#" {"b": 0, "a": [true, null, "\u00e9\n", {"z": 1, "y": 2}], "b": -1.50e+3} "#;
        let mut value = OrderedJson::parse_schema(text, 3).unwrap();
        let printed = r#"{"b":-1.50e+3,"a":[true,null,"é\n",{"z":1,"y":2}]}"#;
        assert_eq!(value.to_string(), printed);
        value.sort_keys();
        let sorted = r#"{"a":[true,null,"é\n",{"y":2,"z":1}],"b":-1.50e+3}"#;
        assert_eq!(value.to_string(), sorted);
    }

    #[test]
    fn malformed_json_is_rejected_with_its_position() {
        let texts = r#"|[1,]|[,1]|[1 2]|{"a"}|{"a":1,}|{a:1}|01|1.|-|1e|tru|"a|"\é"|"\|é|1 1|["#;
        for text in texts.split('|') {
            assert!(OrderedJson::parse_data(text, 9).is_err(), "{text}");
        }
        let error = OrderedJson::parse_data("[\n \"é\" 1]", 9).unwrap_err();
        assert!(error.message.contains("line 2, column 6"), "{error}");
    }

    #[test]
    fn depth_counts_only_brackets_outside_strings() {
        let text = r#"[{"a":"\"[[["},[]]"#;
        assert!(!exceeds_depth(text.as_bytes(), 2));
        assert!(exceeds_depth(text.as_bytes(), 1));
        assert!(OrderedJson::parse_data(text, 2).is_ok());
        assert!(OrderedJson::parse_data(text, 1).is_err());
    }
}
