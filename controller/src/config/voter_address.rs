//! [`VoterAddress`]: one entry of `controller.quorum.voters`.

use std::str::FromStr;

use trimaran_config::{Address, InvalidAddress};
use trimaran_types::ControllerId;

/// The conventional controller port.
pub(super) const PORT_DEFAULT: u16 = 9093;

/// A voter and where it listens, written `id@host:port` as in Kafka.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VoterAddress {
    /// The voter's `node.id`.
    pub controller_id: ControllerId,
    /// `host:port` of its listener.
    pub address: String,
}

/// An error from parsing `id@host:port`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidVoterAddress {
    /// The id is missing or not a number.
    #[error("expected id@host:port, such as 1@controller-1:9093")]
    Form,
    /// Other nodes could not connect to the address.
    #[error(transparent)]
    Address(#[from] InvalidAddress),
}

impl FromStr for VoterAddress {
    type Err = InvalidVoterAddress;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (id, address) = text.split_once('@').ok_or(InvalidVoterAddress::Form)?;
        let id = id.trim().parse().map_err(|_| InvalidVoterAddress::Form)?;
        Ok(Self {
            controller_id: ControllerId(id),
            address: Address::parse_connect(address, PORT_DEFAULT)?.to_string(),
        })
    }
}

impl std::fmt::Display for VoterAddress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{}", self.controller_id, self.address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_only_kafka_voter_syntax() {
        let voter: VoterAddress = "2@127.0.0.1:9093".parse().unwrap();
        assert_eq!(voter.controller_id, ControllerId(2));
        assert_eq!(voter.to_string(), "2@127.0.0.1:9093");
        let voter: VoterAddress = "3@::1".parse().unwrap();
        assert_eq!(voter.to_string(), "3@[::1]:9093");
        for text in [
            "",
            "1",
            "1@",
            "1@0.0.0.0:9093",
            "x@host:1",
            "1@:5",
            "1@host:70000",
            "-1@host:1",
        ] {
            assert!(text.parse::<VoterAddress>().is_err(), "{text}");
        }
    }
}
