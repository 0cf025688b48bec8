//! Formats a distinguished name as Java's `X500Principal.getName()` does (RFC 2253).
//!
//! Kafka derives principals from this text, so existing ACLs and mapping rules depend on each detail.

use x509_parser::asn1_rs::{Any, Tag, ToDer as _};
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

/// The attribute types that RFC 2253 gives a keyword. Any other is written as its OID.
const KEYWORDS: &[(&str, &str)] = &[
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// Returns the components of `name`, last first.
pub(crate) fn format_name(name: &X509Name<'_>) -> String {
    let components = name.iter().map(|component| {
        let attributes: Vec<String> = component.iter().map(format_attribute).collect();
        attributes.join("+")
    });
    let mut components: Vec<String> = components.collect();
    components.reverse();
    components.join(",")
}

fn format_attribute(attribute: &AttributeTypeAndValue<'_>) -> String {
    let (oid, value) = (attribute.attr_type().to_id_string(), attribute.attr_value());
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == oid);
    match (keyword, decode_text(value)) {
        (Some((_, keyword)), Some(text)) => format!("{keyword}={}", escape(&text)),
        (Some((_, keyword)), None) => format!("{keyword}=#{}", hex_der(value)),
        (None, _) => format!("{oid}=#{}", hex_der(value)),
    }
}

/// Returns `None` instead of replacing invalid characters, so that two names never become one.
fn decode_text(value: &Any<'_>) -> Option<String> {
    match value.tag() {
        Tag::Utf8String
        | Tag::PrintableString
        | Tag::Ia5String
        | Tag::T61String
        | Tag::GeneralString => String::from_utf8(value.data.to_vec()).ok(),
        Tag::BmpString => {
            let units = value.data.chunks(2);
            let units = units.map(|unit| unit.try_into().ok().map(u16::from_be_bytes));
            String::from_utf16(&units.collect::<Option<Vec<u16>>>()?).ok()
        }
        _ => None,
    }
}

fn hex_der(value: &Any<'_>) -> String {
    let der = value.to_der_vec().unwrap_or_else(|_| value.data.to_vec());
    der.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn escape(text: &str) -> String {
    let blanks = [' ', '\r'];
    let start = text.len() - text.trim_start_matches(blanks).len();
    let inner = start..text.trim_end_matches(blanks).len();
    let mut escaped = String::with_capacity(text.len());
    for (index, character) in text.char_indices() {
        if character == '\0' {
            escaped.push_str("\\00");
            continue;
        }
        if ",=+<>#;\"\\".contains(character) || !inner.contains(&index) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn separators_and_outer_blanks_are_escaped() {
        assert_eq!(escape("alice,OU=admins"), r"alice\,OU\=admins");
        assert_eq!(escape(" a b  "), r"\ a b\ \ ");
        assert_eq!(escape("a\0ü#"), r"a\00ü\#");
    }
}
