//! [`DevNodeName`]: the name of a node, such as `broker-2` or `controller-1`.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::node_program::NodeProgram;

/// The role of a node. Controllers sort first, because brokers depend on them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum DevNodeRole {
    Controller,
    Broker,
}

impl DevNodeRole {
    pub(super) const fn program(self) -> NodeProgram {
        match self {
            Self::Controller => NodeProgram::Controller,
            Self::Broker => NodeProgram::Broker,
        }
    }
}

/// One node of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct DevNodeName {
    pub(crate) role: DevNodeRole,
    /// The node's `node.id`, starting at 1.
    pub(crate) id: u32,
}

/// The error for a string that is not a valid node name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid node name '{0}': expected broker-1, controller-2 and so on")]
pub(crate) struct InvalidDevNodeName(String);

impl DevNodeName {
    pub(crate) const fn controller(id: u32) -> Self {
        Self {
            role: DevNodeRole::Controller,
            id,
        }
    }

    pub(crate) const fn broker(id: u32) -> Self {
        Self {
            role: DevNodeRole::Broker,
            id,
        }
    }
}

impl std::fmt::Display for DevNodeName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let role = match self.role {
            DevNodeRole::Controller => "controller",
            DevNodeRole::Broker => "broker",
        };
        write!(f, "{role}-{}", self.id)
    }
}

impl FromStr for DevNodeName {
    type Err = InvalidDevNodeName;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = || InvalidDevNodeName(text.chars().take(64).collect());
        let (role, id) = text.split_once('-').ok_or_else(invalid)?;
        let id = id.parse().map_err(|_| invalid())?;
        match role {
            _ if id == 0 => Err(invalid()),
            "controller" => Ok(Self::controller(id)),
            "broker" => Ok(Self::broker(id)),
            _ => Err(invalid()),
        }
    }
}

impl TryFrom<String> for DevNodeName {
    type Error = InvalidDevNodeName;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<DevNodeName> for String {
    fn from(name: DevNodeName) -> Self {
        name.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip_and_controllers_sort_first() {
        for text in ["controller-1", "broker-12"] {
            assert_eq!(text.parse::<DevNodeName>().unwrap().to_string(), text);
        }
        for text in [
            "",
            "broker",
            "broker-",
            "broker-0",
            "broker--1",
            "Broker-1",
            "x-1",
        ] {
            assert!(text.parse::<DevNodeName>().is_err(), "{text}");
        }
        assert!(DevNodeName::controller(9) < DevNodeName::broker(1));
    }
}
