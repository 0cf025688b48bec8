//! Recognises the settings whose values must never be shown.

/// The text that replaces a sensitive value, as in Kafka's logs.
pub(crate) const HIDDEN: &str = "[hidden]";

/// The endings of the names of Kafka's settings of type `password`.
const SENSITIVE_ENDINGS: &[&str] = &[
    "password",
    "secret",
    "secret.key",
    "sasl.jaas.config",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.truststore.certificates",
];

/// Appears in the first and in the last line of a private key in PEM format.
const PRIVATE_KEY_MARKER: &str = "PRIVATE KEY-----";

/// Returns whether the value of the setting `key` must be hidden. The key may have a listener prefix.
pub fn is_sensitive(key: &str) -> bool {
    SENSITIVE_ENDINGS.iter().any(|ending| key.ends_with(ending))
}

/// Returns whether `text` ends between the first and the last line of a private key.
pub(crate) fn ends_in_private_key(text: &str) -> bool {
    text.matches(PRIVATE_KEY_MARKER).count() % 2 == 1
}

/// Returns what may be shown of a `line` that could not be parsed, or `None` if all of it may be
/// shown. `before` is the text of the preceding lines.
pub(crate) fn redact_line(before: &str, line: &str) -> Option<String> {
    if ends_in_private_key(before) {
        return Some(HIDDEN.to_owned());
    }
    let lower_case = line.to_lowercase();
    let words = ["passw", "secret", "jaas", "keystore.key", "private key"];
    words.iter().any(|word| lower_case.contains(word)).then(|| {
        let is_key_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
        let key = line.split(|c| !is_key_char(c)).next().unwrap_or_default();
        format!("{key} = {HIDDEN}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_and_inline_keys_are_sensitive_but_file_names_are_not() {
        for (key, expected) in [
            ("bootstrap.admin.password", true),
            ("ssl.key.password", true),
            ("listener.name.outside.ssl.keystore.key", true),
            ("listener.name.outside.plain.sasl.jaas.config", true),
            ("bootstrap.admin.password.file", false),
            ("ssl.keystore.location", false),
        ] {
            assert_eq!(is_sensitive(key), expected, "{key}");
        }
    }
}
