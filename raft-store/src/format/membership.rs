//! The format of a membership: the voter sets (two during joint consensus) and all nodes.
//!
//! ```text
//! configs u32 | per config: voters u32 | voter u64 ...
//! nodes u32   | per node: id u64 | length u32 | application bytes
//! ```

use std::collections::{BTreeMap, BTreeSet};

use openraft::Membership;

use super::FormatError;
use super::scanner::Scanner;
use crate::app_codec::AppCodec;
use crate::stored_types::StoredTypes;

pub(crate) fn encode_membership<C: StoredTypes, K: AppCodec<C>>(
    membership: &Membership<u64, C::Node>,
    out: &mut Vec<u8>,
) -> Result<(), FormatError> {
    let configs = membership.get_joint_config();
    out.extend_from_slice(&len(configs.len())?.to_be_bytes());
    for voters in configs {
        out.extend_from_slice(&len(voters.len())?.to_be_bytes());
        for voter in voters {
            out.extend_from_slice(&voter.to_be_bytes());
        }
    }
    let nodes: Vec<_> = membership.nodes().collect();
    out.extend_from_slice(&len(nodes.len())?.to_be_bytes());
    for (id, node) in nodes {
        let mut bytes = Vec::new();
        K::encode_node(node, &mut bytes)?;
        out.extend_from_slice(&id.to_be_bytes());
        out.extend_from_slice(&len(bytes.len())?.to_be_bytes());
        out.extend_from_slice(&bytes);
    }
    Ok(())
}

pub(crate) fn scan_membership<C: StoredTypes, K: AppCodec<C>>(
    scanner: &mut Scanner<'_>,
) -> Result<Membership<u64, C::Node>, FormatError> {
    let config_count = scanner.count("voter sets", 4)?;
    let mut configs = Vec::with_capacity(config_count);
    for _ in 0..config_count {
        let voter_count = scanner.count("voters", 8)?;
        let mut voters = BTreeSet::new();
        for _ in 0..voter_count {
            voters.insert(scanner.read_u64()?);
        }
        configs.push(voters);
    }
    let node_count = scanner.count("nodes", 12)?;
    let mut nodes = BTreeMap::new();
    for _ in 0..node_count {
        let id = scanner.read_u64()?;
        nodes.insert(id, K::decode_node(scanner.length_prefixed()?)?);
    }
    if configs.is_empty() && nodes.is_empty() {
        return Ok(Membership::default());
    }
    let voters = configs.iter().map(BTreeSet::len).sum::<usize>();
    Membership::new(configs, nodes).map_err(|_| FormatError::Field {
        field: "voters",
        value: voters as u64,
    })
}

fn len(len: usize) -> Result<u32, FormatError> {
    u32::try_from(len).map_err(|_| FormatError::Field {
        field: "length",
        value: len as u64,
    })
}
