//! [`Principal`]: the identity of a caller.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

const ANONYMOUS: &str = "User:ANONYMOUS";
/// A login always yields the type `User`, so no client can have this principal.
const INTERNAL: &str = "Trimaran:broker";

/// The identity of a caller, in Kafka's form `Type:name`. Clones share the text.
///
/// The default is the anonymous principal.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Principal(
    /// `None` is anonymous, so that the requests of a cluster without security share no counter.
    Option<Arc<str>>,
);

/// The error for a principal that lacks its type.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid principal {0:?}: write the type, a colon and the name, as in User:alice")]
pub struct InvalidPrincipal(String);

impl Principal {
    /// Returns `User:ANONYMOUS`, the principal of a client that has not logged in.
    pub const fn anonymous() -> Self {
        Self(None)
    }

    /// Returns the principal `User:<name>`.
    pub fn user(name: &str) -> Self {
        Self::from_text(&format!("User:{name}"))
    }

    /// Returns the principal of a broker that acts for itself. No ACL applies to it.
    pub fn internal() -> Self {
        Self::from_text(INTERNAL)
    }

    fn from_text(text: &str) -> Self {
        Self((text != ANONYMOUS).then(|| text.into()))
    }

    /// Returns the text `Type:name`.
    pub fn as_str(&self) -> &str {
        self.0.as_deref().unwrap_or(ANONYMOUS)
    }

    /// Returns the name without the type.
    pub fn name(&self) -> &str {
        self.as_str().split_once(':').map_or("", |(_, name)| name)
    }

    /// Returns whether this is `User:ANONYMOUS`.
    pub const fn is_anonymous(&self) -> bool {
        self.0.is_none()
    }

    /// Returns whether this is the principal of a broker that acts for itself.
    pub fn is_internal(&self) -> bool {
        self.as_str() == INTERNAL
    }
}

impl FromStr for Principal {
    type Err = InvalidPrincipal;

    fn from_str(text: &str) -> Result<Self, InvalidPrincipal> {
        match text.contains(':') {
            true => Ok(Self::from_text(text)),
            false => Err(InvalidPrincipal(text.chars().take(100).collect())),
        }
    }
}

impl TryFrom<String> for Principal {
    type Error = InvalidPrincipal;

    fn try_from(text: String) -> Result<Self, InvalidPrincipal> {
        text.parse()
    }
}

impl From<Principal> for String {
    fn from(principal: Principal) -> Self {
        principal.as_str().to_owned()
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.as_str())
    }
}

/// Quotes and escapes the text, as a log line requires.
impl fmt::Debug for Principal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), formatter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn anonymous_principal_has_one_representation() {
        assert_eq!(Principal::user("ANONYMOUS"), Principal::anonymous());
        assert_eq!("User:ANONYMOUS".parse(), Ok(Principal::anonymous()));
        assert_eq!(Principal::anonymous().name(), "ANONYMOUS");
    }

    #[test]
    fn no_user_name_yields_the_internal_principal() {
        assert!(Principal::internal().is_internal());
        let user = Principal::user(INTERNAL);
        assert!(!user.is_internal());
        assert_eq!(user.name(), INTERNAL);
    }
}
