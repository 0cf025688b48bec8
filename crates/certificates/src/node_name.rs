//! [`NodeName`]: the identity that a node's certificate proves.

use std::fmt::{self, Display};
use std::str::FromStr;

/// The start of the URI subject alternative name of a node, as in `trimaran://broker/1`.
const URI_SCHEME: &str = "trimaran://";

/// The kind of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum NodeRole {
    /// A broker.
    Broker,
    /// A controller.
    Controller,
}

impl Display for NodeRole {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Broker => "broker",
            Self::Controller => "controller",
        })
    }
}

/// A node of a cluster, written as `broker-1` or `controller-1`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeName {
    /// The kind of the node.
    pub role: NodeRole,
    /// The node's `node.id`.
    pub id: i32,
}

impl NodeName {
    /// Returns the name of the broker `id`.
    pub const fn broker(id: i32) -> Self {
        let role = NodeRole::Broker;
        Self { role, id }
    }

    /// Returns the name of the controller `id`.
    pub const fn controller(id: i32) -> Self {
        let role = NodeRole::Controller;
        Self { role, id }
    }

    /// Returns the URI subject alternative name that identifies this node in a certificate.
    pub fn uri(self) -> String {
        format!("{URI_SCHEME}{}/{}", self.role, self.id)
    }

    pub(crate) fn from_uri(uri: &str) -> Option<Self> {
        Self::parse(uri.strip_prefix(URI_SCHEME)?, '/')
    }

    /// Accepts only the canonical form of the id, so that each node has exactly one name.
    fn parse(text: &str, separator: char) -> Option<Self> {
        let (role, digits) = text.split_once(separator)?;
        let is_canonical = digits == "0" || digits.starts_with(|c| matches!(c, '1'..='9'));
        let id = digits.parse().ok().filter(|_| is_canonical)?;
        match role {
            "broker" => Some(Self::broker(id)),
            "controller" => Some(Self::controller(id)),
            _ => None,
        }
    }
}

impl Display for NodeName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{}", self.role, self.id)
    }
}

/// The text is not a [`NodeName`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected a node name such as broker-1 or controller-1")]
pub struct InvalidNodeName;

impl FromStr for NodeName {
    type Err = InvalidNodeName;

    fn from_str(text: &str) -> Result<Self, InvalidNodeName> {
        Self::parse(text, '-').ok_or(InvalidNodeName)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_and_uri_round_trip() {
        for (node, name, uri) in [
            (NodeName::broker(0), "broker-0", "trimaran://broker/0"),
            (
                NodeName::controller(12),
                "controller-12",
                "trimaran://controller/12",
            ),
        ] {
            assert_eq!((&*node.to_string(), &*node.uri()), (name, uri));
            assert_eq!(name.parse(), Ok(node));
            assert_eq!(NodeName::from_uri(uri), Some(node));
        }
    }

    #[test]
    fn only_the_canonical_form_is_a_name() {
        for text in ["broker", "broker-", "broker--1", "broker-+1", "broker-01"] {
            assert_eq!(text.parse::<NodeName>(), Err(InvalidNodeName), "{text}");
        }
        for uri in [
            "spiffe://broker/1",
            "trimaran://client/1",
            "trimaran://broker/1/2",
        ] {
            assert_eq!(NodeName::from_uri(uri), None, "{uri}");
        }
    }
}
