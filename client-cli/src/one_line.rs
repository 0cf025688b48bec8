//! [`one_line`]: compacts JSON for line-oriented output.

use std::borrow::Cow;

use serde_json::value::RawValue;

/// Removes insignificant whitespace from a multi-line value. Returns a single-line value unchanged.
pub(crate) fn one_line(value: &RawValue) -> Cow<'_, RawValue> {
    if !value.get().contains(['\n', '\r']) {
        return Cow::Borrowed(value);
    }
    let (mut in_string, mut is_escaped) = (false, false);
    let mut text = value.get().to_owned();
    text.retain(|character| {
        let keep = in_string || !character.is_ascii_whitespace();
        match character {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '"' => in_string = !in_string,
            _ => {}
        }
        keep
    });
    let compact =
        RawValue::from_string(text).expect("removing insignificant whitespace leaves valid JSON");
    Cow::Owned(compact)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_insignificant_whitespace_of_multi_line_values_is_removed() {
        for (text, expected) in [
            ("{\"a\": 1}", "{\"a\": 1}"),
            ("{\r\n  \"a b\" : [1,\t2.0]\n}", "{\"a b\":[1,2.0]}"),
            ("[\r\"a \\\" b\\\\\" , \" \"]", "[\"a \\\" b\\\\\",\" \"]"),
        ] {
            let value: &RawValue = serde_json::from_str(text).unwrap();
            assert_eq!(one_line(value).get(), expected);
        }
    }
}
