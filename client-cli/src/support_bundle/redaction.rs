//! Removes what an administrator may read, but must not pass on in a bundle.
//!
//! The nodes never return sensitive settings or stored credentials. These rules cover secrets in other
//! places, such as URLs and the errors of other systems. The command applies them, so that they also
//! hold for nodes of earlier releases.

use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde_json::Value;
use trimaran_security::tokens::hide_tokens;

const HIDDEN: &str = "[hidden]";

/// The patterns of secrets, whose first group is kept. None matches an unescaped quote or half of an
/// escape sequence, so JSON stays valid.
static SECRETS: LazyLock<[Regex; 4]> = LazyLock::new(|| {
    [
        // A JSON web token.
        r"()eyJ[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+",
        r"(BEGIN [A-Z ]*PRIVATE KEY-----)(?:[A-Za-z0-9+/= ]|\\+[nr])+",
        // S3 repeats the credentials of a request that it rejects.
        r#"(<(?:AWSAccessKeyId|Token-[0-9]+|SignatureProvided|CanonicalRequest(?:Bytes)?)>)(?:[^<"\\\n]|\\.)+"#,
        // The message of a panic may quote a record.
        r#"(panicked with message )(?:[^"\\\n]|\\.)+"#,
    ]
    .map(|pattern| Regex::new(pattern).expect("the pattern is valid"))
});

static URL: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"://([^ \n"\\]+)"#).expect("the pattern is valid"));

/// Hides the secrets in plain text or in JSON.
pub(super) fn redact_text(text: &str) -> String {
    let mut text = hide_tokens(text).into_owned();
    for pattern in SECRETS.iter() {
        let replacement = |secret: &Captures<'_>| format!("{}{HIDDEN}", &secret[1]);
        text = pattern.replace_all(&text, replacement).into_owned();
    }
    let replacement = |url: &Captures<'_>| format!("://{}", redact_url(&url[1]));
    URL.replace_all(&text, replacement).into_owned()
}

/// Hides the login and the query of a URL without its scheme. Any parameter may be a key.
fn redact_url(url: &str) -> String {
    match (url.rfind('@'), url.find('?')) {
        (None, None) => url.to_owned(),
        (Some(login_end), None) => format!("{HIDDEN}{}", &url[login_end..]),
        (None, Some(query)) => format!("{}?{HIDDEN}", &url[..query]),
        (Some(login_end), Some(query)) => {
            let location = url.get(login_end..query).unwrap_or_default();
            format!("{HIDDEN}{location}?{HIDDEN}")
        }
    }
}

/// Hides application data in the metadata tree and the metadata log: the record key to which a token
/// is limited, and schemas, whose examples and rules may hold records and secrets.
pub(super) fn redact_metadata(document: &mut Value) {
    let paths: [&[&str]; 5] = [
        &["tokens", "*", "key"],
        &["schemas"],
        &["entries", "*", "records", "*", "data", "grant", "key"],
        &["entries", "*", "records", "*", "data", "definition"],
        &["entries", "*", "records", "*", "data", "options"],
    ];
    for path in paths {
        hide(document, path);
    }
}

/// Hides the values at `path`, in which `*` stands for every member or element.
fn hide(value: &mut Value, path: &[&str]) {
    match (value, path) {
        (Value::Null, _) => {}
        (value, []) => *value = HIDDEN.into(),
        (Value::Array(elements), ["*", rest @ ..]) => {
            elements.iter_mut().for_each(|element| hide(element, rest));
        }
        (Value::Object(members), ["*", rest @ ..]) => {
            members.values_mut().for_each(|member| hide(member, rest));
        }
        (value, [name, rest @ ..]) => {
            if let Some(member) = value.get_mut(*name) {
                hide(member, rest);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn secrets_are_hidden_in_text_and_in_json() {
        let token = format!("/trm_{}/", "x".repeat(43));
        #[rustfmt::skip]
        let cases = [
            ("A://h:1,B://h:2 1@h:3 why?", "A://h:1,B://h:2 1@h:3 why?"),
            ("\"https://u:p/w@d@h/x\" failed", "\"https://[hidden]@h/x\" failed"),
            ("https://h/keys?code=é failed", "https://h/keys?[hidden] failed"),
            ("https://u:p@h/x?sig=s", "https://[hidden]@h/x?[hidden]"),
            ("s3://b?endpoint=http://u:p@h&k=s", "s3://[hidden]?[hidden]"),
            (&token, "/[hidden]/"),
            ("user=eyJhb.eyJz.c2ln x", "user=[hidden] x"),
            (r"BEGIN EC PRIVATE KEY-----\nab+\ncd= --", "BEGIN EC PRIVATE KEY-----[hidden]--"),
            ("<Code>X</Code><Token-0>t</Token-0>", "<Code>X</Code><Token-0>[hidden]</Token-0>"),
            (r"<CanonicalRequest>PUT\ntoken:t<", "<CanonicalRequest>[hidden]<"),
        ];
        for (text, expected) in cases {
            assert_eq!(redact_text(text), expected);
            let document = redact_text(&json!([text, "next"]).to_string());
            assert_eq!(document, json!([expected, "next"]).to_string());
        }
        let problem = json!(["task 1 panicked with message \"value\"", "next"]).to_string();
        let expected = r#"["task 1 panicked with message [hidden]","next"]"#;
        assert_eq!(redact_text(&problem), expected);
    }
}
