//! [`NodeName`]: identifies a node by role and id.

/// A node of the cluster, by its role and `node.id`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum NodeName {
    /// A voter of the metadata quorum.
    Controller(u32),
    /// A broker.
    Broker(u32),
}

impl NodeName {
    /// Returns the node's `node.id`.
    pub const fn id(self) -> u32 {
        match self {
            Self::Controller(id) | Self::Broker(id) => id,
        }
    }

    /// Returns the name of the node's binary.
    pub const fn program(self) -> &'static str {
        match self {
            Self::Controller(_) => "trimaran-controller",
            Self::Broker(_) => "trimaran-broker",
        }
    }
}

impl std::fmt::Display for NodeName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Controller(id) => write!(f, "controller-{id}"),
            Self::Broker(id) => write!(f, "broker-{id}"),
        }
    }
}

impl std::str::FromStr for NodeName {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        match text.split_once('-') {
            Some(("controller", id)) => Ok(Self::Controller(id.parse()?)),
            Some(("broker", id)) => Ok(Self::Broker(id.parse()?)),
            _ => anyhow::bail!("invalid node name '{text}'"),
        }
    }
}
