//! Reserves loopback ports, so that tests in any number of processes can run concurrently.
//!
//! A block of 100 ports belongs to the process that listens on its first port. `tests/launcher`
//! follows the same rule. The blocks are below Linux's ephemeral range, so an outgoing connection
//! cannot take a port while its node is down.

use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

const PORTS: Range<u16> = 10_000..32_000;
const BLOCK_PORTS: u16 = 100;

/// Consecutive ports that are reserved until this value is dropped.
#[derive(Debug)]
pub struct PortBlock {
    _listener: TcpListener,
    ports: Range<u16>,
}

impl PortBlock {
    /// Reserves a block whose ports are all free.
    pub fn reserve() -> io::Result<Self> {
        let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok();
        let block = PORTS.step_by(BLOCK_PORTS.into()).find_map(|first| {
            let block = Self {
                _listener: bind(first)?,
                ports: first + 1..first + BLOCK_PORTS,
            };
            let is_free = block.ports().all(|port| bind(port).is_some());
            is_free.then_some(block)
        });
        block.ok_or_else(|| io::Error::other(format!("no block of ports is free in {PORTS:?}")))
    }

    /// Returns the ports that the owner may use.
    pub fn ports(&self) -> Range<u16> {
        self.ports.clone()
    }
}

/// Returns a port that stays reserved until this process exits.
pub fn free_port() -> io::Result<u16> {
    static BLOCKS: Mutex<Vec<PortBlock>> = Mutex::new(Vec::new());
    let mut blocks = BLOCKS.lock().unwrap_or_else(PoisonError::into_inner);
    loop {
        match blocks.last_mut().and_then(|block| block.ports.next()) {
            Some(port) => return Ok(port),
            None => blocks.push(PortBlock::reserve()?),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn free_port_never_returns_a_reserved_port() {
        let block = PortBlock::reserve().unwrap();
        let ports: BTreeSet<u16> = (0..250).map(|_| free_port().unwrap()).collect();
        assert_eq!(ports.len(), 250);
        assert!(block.ports().all(|port| !ports.contains(&port)));
    }
}
