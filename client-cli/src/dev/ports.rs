//! Allocates the ports of a development cluster.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, Ipv6Addr, TcpListener};
use std::ops::Range;

use crate::failure::{Failure, Result};

/// The preferred base port, which is the conventional REST proxy port.
const BASE_FIRST: u16 = 8082;

/// Fallback base ports. They are below Linux's ephemeral range, so that a stopped cluster finds its
/// ports free when it restarts.
const BASES_MORE: Range<u16> = 18_082..32_000;

/// The distance between candidate base ports.
const BASE_STEP: usize = 100;

/// The preferred and fallback base ports of the Kafka listeners.
const KAFKA_FIRST: u16 = 9092;
const KAFKA_MORE: Range<u16> = 19_092..32_000;

/// `count` consecutive free ports, from `base` on if it is given.
pub(super) fn choose(count: u16, base: Option<u16>) -> Result<Vec<u16>> {
    if let Some(base) = base {
        return block(base, count).map_err(|port| {
            Failure::failed(format!("port {port} is in use or unavailable"))
                .try_next("another --base-port, or none to have free ports chosen")
        });
    }
    first_free(count, BASE_FIRST, BASES_MORE, &[])
}

/// `count` consecutive free ports for Kafka's protocol, none of them among `others`.
pub(super) fn choose_for_kafka(count: u16, others: &[u16]) -> Result<Vec<u16>> {
    first_free(count, KAFKA_FIRST, KAFKA_MORE, others)
}

/// Returns `count` consecutive free ports that are not in `others`, preferably directly after
/// `last`.
pub(super) fn choose_after(last: u16, count: u16, others: &[u16]) -> Result<Vec<u16>> {
    first_free(count, last.saturating_add(1), BASES_MORE, others)
}

fn first_free(count: u16, first: u16, more: Range<u16>, others: &[u16]) -> Result<Vec<u16>> {
    std::iter::once(first)
        .chain(more.step_by(BASE_STEP))
        .filter_map(|base| block(base, count).ok())
        .find(|ports| !ports.iter().any(|port| others.contains(port)))
        .ok_or_else(|| Failure::failed(format!("no {count} consecutive ports are free")))
}

/// The ports from `base` on if all are free, else the first that is not.
fn block(base: u16, count: u16) -> Result<Vec<u16>, u16> {
    // Keep every port bound until all have been checked.
    let mut held = Vec::with_capacity(usize::from(count));
    let mut ports = Vec::with_capacity(usize::from(count));
    for step in 0..count {
        let port = base
            .checked_add(step)
            .filter(|port| *port != 0)
            .ok_or(u16::MAX)?;
        held.push(TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map_err(|_| port)?);
        // Brokers also listen on IPv6. Other errors mean that the machine has no IPv6, so there is
        // no conflict.
        match TcpListener::bind((Ipv6Addr::LOCALHOST, port)) {
            Err(error) if error.kind() == ErrorKind::AddrInUse => return Err(port),
            ipv6 => held.extend(ipv6),
        }
        ports.push(port);
    }
    Ok(ports)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_in_use_is_reported_or_skipped() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = taken.local_addr().unwrap().port();
        let failure = choose(1, Some(port)).unwrap_err();
        assert!(failure.message().contains(&port.to_string()), "{failure:?}");
        let ports = choose(9, None).unwrap();
        assert_eq!(ports.len(), 9);
        assert!(
            ports.windows(2).all(|pair| pair[0] + 1 == pair[1]),
            "{ports:?}"
        );
    }

    #[test]
    fn kafka_ports_avoid_already_allocated_ports() {
        let ports = choose_for_kafka(3, &[]).unwrap();
        let others = choose_for_kafka(3, &ports[2..]).unwrap();
        assert!(others.iter().all(|port| !ports.contains(port)));
    }

    #[test]
    fn the_end_of_the_range_does_not_overflow() {
        assert!(choose(3, Some(u16::MAX)).is_err());
    }
}
