//! The SASL mechanisms, and the client messages of PLAIN (RFC 4616) and OAUTHBEARER (RFC 7628).
//!
//! The grammars are Kafka's where it is stricter than the RFCs. Errors never quote a message,
//! because it contains a secret.

use std::fmt;
use std::str::FromStr;

use crate::Secret;
use crate::users::ScramMechanism;

/// The most characters of a client's text that [`quoted`] keeps.
const QUOTED_CHARS_MAX: usize = 100;

/// The challenge with which a server rejects a bearer token. The client acknowledges it, and only
/// then does the exchange fail.
pub const INVALID_TOKEN_CHALLENGE: &[u8] = br#"{"status":"invalid_token"}"#;

/// A SASL mechanism that a listener can offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SaslMechanism {
    /// The client sends its password.
    Plain,
    /// The client proves that it knows its password.
    Scram(ScramMechanism),
    /// The client sends a JSON web token.
    OAuthBearer,
    /// The client sends a Kerberos ticket.
    Gssapi,
}

impl SaslMechanism {
    /// All supported mechanisms.
    pub const ALL: [Self; 5] = [
        Self::Plain,
        Self::Scram(ScramMechanism::Sha256),
        Self::Scram(ScramMechanism::Sha512),
        Self::OAuthBearer,
        Self::Gssapi,
    ];

    /// Returns the name in the protocol and in `sasl.enabled.mechanisms`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram(ScramMechanism::Sha256) => "SCRAM-SHA-256",
            Self::Scram(ScramMechanism::Sha512) => "SCRAM-SHA-512",
            Self::OAuthBearer => "OAUTHBEARER",
            Self::Gssapi => "GSSAPI",
        }
    }
}

impl fmt::Display for SaslMechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The error for a name that is not a supported mechanism.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the supported mechanisms are PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER and GSSAPI")]
pub struct UnknownMechanism;

impl FromStr for SaslMechanism {
    type Err = UnknownMechanism;

    /// Parses a name in any case.
    fn from_str(name: &str) -> Result<Self, UnknownMechanism> {
        let mut mechanisms = Self::ALL.into_iter();
        let found = mechanisms.find(|mechanism| mechanism.name().eq_ignore_ascii_case(name));
        found.ok_or(UnknownMechanism)
    }
}

/// The reason why a client's SASL message is not valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MessageError {
    /// The message does not follow the mechanism's grammar. The text describes the expected form.
    #[error("malformed SASL message: {0}")]
    Malformed(&'static str),
    /// The client asks to act as another user.
    #[error("the client requested an authorization id that is different from its user name")]
    AuthorizationId,
}

/// The only message of PLAIN.
#[derive(Debug)]
pub struct PlainMessage {
    /// The user's name.
    pub user: String,
    /// The user's password.
    pub password: Secret,
}

impl PlainMessage {
    /// Parses `authzid NUL user NUL password`.
    ///
    /// # Errors
    /// Fails if the user or the password is empty, or `authzid` is neither empty nor the user.
    pub fn parse(message: &[u8]) -> Result<Self, MessageError> {
        let mut fields = utf8(message)?.split('\0');
        let (Some(authorization_id), Some(user), Some(password), None) =
            (fields.next(), fields.next(), fields.next(), fields.next())
        else {
            return Err(MessageError::Malformed(
                "PLAIN needs three fields that are separated by NUL",
            ));
        };
        if user.is_empty() || password.is_empty() {
            return Err(MessageError::Malformed(
                "the user name or the password is empty",
            ));
        }
        if !authorization_id.is_empty() && authorization_id != user {
            return Err(MessageError::AuthorizationId);
        }
        Ok(Self {
            user: user.to_owned(),
            password: Secret::new(password),
        })
    }
}

/// The first message of OAUTHBEARER.
#[derive(Debug)]
pub struct BearerMessage {
    /// The name as which the client wants to act. It must equal the token's subject.
    pub authorization_id: Option<String>,
    /// The bearer token.
    pub token: Secret,
}

impl BearerMessage {
    /// Parses `n,,^Aauth=Bearer TOKEN^A^A`, where `^A` is the byte 1. Further pairs are ignored.
    ///
    /// # Errors
    /// Fails if the message has another form, or does not have exactly one bearer token.
    pub fn parse(message: &[u8]) -> Result<Self, MessageError> {
        let malformed = MessageError::Malformed(
            "OAUTHBEARER needs the form n,,^Aauth=Bearer TOKEN^A^A, where ^A is the byte 1",
        );
        let (authorization_id, rest) = split_gs2_header(utf8(message)?)?;
        let pairs = rest.strip_prefix('\x01');
        let pairs = pairs.and_then(|pairs| pairs.strip_suffix("\x01\x01"));
        let mut credentials = None;
        for pair in pairs.ok_or(malformed)?.split('\x01') {
            let (key, value) = split_attribute(pair).ok_or(malformed)?;
            if key == "auth" && credentials.replace(value).is_some() {
                return Err(malformed);
            }
        }
        let (scheme, token) = credentials
            .and_then(|credentials| credentials.split_once(' '))
            .ok_or(malformed)?;
        let token = token.trim_start_matches(' ');
        if !scheme.eq_ignore_ascii_case("bearer") || token.is_empty() {
            return Err(malformed);
        }
        Ok(Self {
            authorization_id,
            token: Secret::new(token),
        })
    }
}

/// Returns the start of a text that a client chose, in quotes and with control characters escaped,
/// so that it is safe in a log line or an error message.
pub fn quoted(text: &str) -> String {
    match text.char_indices().nth(QUOTED_CHARS_MAX) {
        Some((end, _)) => format!("'{}...'", text[..end].escape_debug()),
        None => format!("'{}'", text.escape_debug()),
    }
}

pub(crate) fn utf8(message: &[u8]) -> Result<&str, MessageError> {
    str::from_utf8(message).map_err(|_| MessageError::Malformed("the message is not UTF-8"))
}

/// Splits a message into the authorization id of its GS2 header (RFC 5801) and the rest.
pub(crate) fn split_gs2_header(message: &str) -> Result<(Option<String>, &str), MessageError> {
    let malformed = MessageError::Malformed(
        "the message must start with 'n,,' or 'n,a=NAME,', because channel binding is not supported",
    );
    let header = message.strip_prefix("n,");
    let (attribute, rest) = header.and_then(|it| it.split_once(',')).ok_or(malformed)?;
    if attribute.is_empty() {
        return Ok((None, rest));
    }
    let name = attribute.strip_prefix("a=").ok_or(malformed)?;
    Ok((Some(decode_name(name)?), rest))
}

/// Decodes a name in which `=2C` stands for a comma and `=3D` for an equals sign.
pub(crate) fn decode_name(encoded: &str) -> Result<String, MessageError> {
    let malformed = MessageError::Malformed(
        "a name must be ASCII and not empty, with =2C for a comma and =3D for an equals sign",
    );
    if encoded.is_empty() || !encoded.is_ascii() || encoded.contains('\0') {
        return Err(malformed);
    }
    let mut pieces = encoded.split('=');
    let mut name = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (code, rest) = piece.split_at_checked(2).ok_or(malformed)?;
        name.push(match code {
            "2C" => ',',
            "3D" => '=',
            _ => return Err(malformed),
        });
        name.push_str(rest);
    }
    Ok(name)
}

/// Splits `key=value`, where the key consists of letters and the value is not empty.
pub(crate) fn split_attribute(attribute: &str) -> Option<(&str, &str)> {
    let (key, value) = attribute.split_once('=')?;
    let is_key = !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_alphabetic());
    (is_key && !value.is_empty()).then_some((key, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mechanism_names_round_trip() {
        for mechanism in SaslMechanism::ALL {
            assert_eq!(mechanism.to_string().parse(), Ok(mechanism));
        }
        assert_eq!("plain".parse(), Ok(SaslMechanism::Plain));
        assert_eq!("NTLM".parse::<SaslMechanism>(), Err(UnknownMechanism));
    }

    #[test]
    fn plain_accepts_an_empty_or_equal_authorization_id() {
        for message in ["\0zoë\0pä:ss", "zoë\0zoë\0pä:ss"] {
            let parsed = PlainMessage::parse(message.as_bytes()).unwrap();
            assert_eq!((&*parsed.user, parsed.password.expose()), ("zoë", "pä:ss"));
            assert!(!format!("{parsed:?}").contains("pä:ss"));
        }
        let other = PlainMessage::parse(b"admin\0alice\0secret");
        assert_eq!(other.unwrap_err(), MessageError::AuthorizationId);
    }

    #[test]
    fn plain_rejects_missing_and_extra_fields() {
        for message in [
            &b""[..],
            b"alice\0secret",
            b"\0alice\0secret\0",
            b"\0\0secret",
            b"\0alice\0",
            b"\0alice\0\xff",
        ] {
            let error = PlainMessage::parse(message).unwrap_err();
            assert!(matches!(error, MessageError::Malformed(_)), "{message:?}");
        }
    }

    #[test]
    fn bearer_message_may_have_an_authorization_id_and_extensions() {
        for (message, authorization_id) in [
            ("n,,\x01auth=Bearer a.b.c\x01\x01", None),
            ("n,,\x01host=h\x01auth=bEARER  a.b.c\x01x=1,2\x01\x01", None),
            (
                "n,a=a=2Cb=3D2C,\x01auth=Bearer a.b.c\x01\x01",
                Some("a,b=2C"),
            ),
        ] {
            let parsed = BearerMessage::parse(message.as_bytes()).unwrap();
            assert_eq!(parsed.token.expose(), "a.b.c");
            assert_eq!(parsed.authorization_id.as_deref(), authorization_id);
        }
    }

    #[test]
    fn malformed_bearer_messages_are_rejected() {
        for message in [
            "",
            "\x01",
            "n,,\x01\x01",
            "n,,\x01auth=Bearer t\x01",
            "n,,auth=Bearer t\x01\x01",
            "y,,\x01auth=Bearer t\x01\x01",
            "n,a=x=41,\x01auth=Bearer t\x01\x01",
            "n,,\x01auth=Basic t\x01\x01",
            "n,,\x01auth=Bearer \x01\x01",
            "n,,\x01host=h\x01\x01",
            "n,,\x01auth=Bearer t\x01auth=Bearer u\x01\x01",
            "n,,\x01auth=Bearer t\x01k1=v\x01\x01",
        ] {
            let parsed = BearerMessage::parse(message.as_bytes());
            assert!(parsed.is_err(), "{message:?}");
        }
    }

    #[test]
    fn quoted_text_is_escaped_and_truncated() {
        assert_eq!(quoted("a\n'b'"), r"'a\n\'b\''");
        assert_eq!(
            quoted(&"é".repeat(500)),
            format!("'{}...'", "é".repeat(100))
        );
    }
}
