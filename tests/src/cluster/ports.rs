//! [`free_port`]: allocates unique ports for test nodes.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, TcpListener};

use anyhow::{Context as _, Result, bail};
use parking_lot::Mutex;

/// Lowest port handed out.
const PORT_MIN: u16 = 10_240;

/// Ports that this process has already allocated. The port of a killed node must not be reused for
/// another node.
static ALLOCATED_PORTS: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());

/// Returns an unused loopback port.
///
/// The port is below the ephemeral range, so an outgoing connection cannot take it while its node
/// is down. Another process can still take it before the node binds, so callers retry the start.
pub fn free_port() -> Result<u16> {
    let end = ephemeral_range_start();
    let mut allocated = ALLOCATED_PORTS.lock();
    for _ in 0..10_000 {
        let port = rand::random_range(PORT_MIN..end);
        if allocated.contains(&port) || TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_err() {
            continue;
        }
        allocated.insert(port);
        return Ok(port);
    }
    bail!("no free port between {PORT_MIN} and {end}")
}

/// Returns the start of the ephemeral port range, falling back to the Linux default.
fn ephemeral_range_start() -> u16 {
    let read = || -> Result<u16> {
        let text = std::fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range")?;
        let first = text.split_whitespace().next().context("empty range")?;
        Ok(first.parse()?)
    };
    match read() {
        Ok(start) if start > PORT_MIN + 1_000 => start,
        _ => 32_768,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn free_port_never_returns_the_same_port_twice() {
        let ports: BTreeSet<u16> = (0..50).map(|_| free_port().unwrap()).collect();
        assert_eq!(ports.len(), 50);
    }
}
