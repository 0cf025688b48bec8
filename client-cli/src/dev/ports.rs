//! Allocates the ports of a development cluster.

use std::fs::File;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, Ipv6Addr, TcpListener};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use crate::failure::{Failure, Result};

/// The preferred base port, which is the conventional REST proxy port.
const PREFERRED_BASE: u16 = 8082;

/// The default port of Kafka Connect, which a cluster with one broker leaves free.
pub(super) const KAFKA_CONNECT: u16 = 8083;

/// Fallback base ports. They are below Linux's ephemeral range, so that a stopped cluster finds its
/// ports free when it restarts.
const FALLBACK_BASES: Range<u16> = 18_082..32_000;

/// The distance between candidate base ports.
const BASE_STEP: usize = 100;

/// The preferred and fallback base ports of the Kafka listeners.
const PREFERRED_KAFKA_BASE: u16 = 9092;
const FALLBACK_KAFKA_BASES: Range<u16> = 19_092..32_000;

/// The distance from `--base-port` to the first Kafka port. The other ports of the largest cluster,
/// with 20 controllers and 20 brokers, fit in between.
const KAFKA_OFFSET: u16 = 60;

/// The ports of ephemeral clusters. An outgoing connection cannot take one while its node is down.
const BLOCK_RANGE: Range<u16> = 20_000..32_000;
const BLOCK_PORTS: u16 = 100;
/// Where the successive clusters in one block begin.
const BASE_OFFSETS: [u16; 4] = [1, 7, 13, 19];

/// The file with the number of the port block for a user's next cluster. Without it, the ports are random.
struct StartCounter(File);

impl StartCounter {
    fn lock() -> Option<Self> {
        let directory = std::env::home_dir()?.join(".cache/trimaran");
        std::fs::create_dir_all(&directory).ok()?;
        let mut options = File::options();
        options.read(true).write(true).create(true).truncate(false);
        let file = options.open(directory.join("next-port-block")).ok()?;
        file.lock().ok()?;
        Some(Self(file))
    }

    fn read(&mut self) -> Option<usize> {
        let text = std::io::read_to_string(&mut self.0).ok()?;
        text.trim().parse::<u16>().ok().map(usize::from)
    }

    fn write(&self, turn: usize) {
        let _ = self.0.write_all_at(format!("{turn:5}\n").as_bytes(), 0);
    }
}

/// The ports of one ephemeral cluster. A block belongs to the process that listens on its first port,
/// so any number of clusters can start at once.
#[derive(Debug)]
pub(super) struct PortBlock {
    /// The first port that the cluster may use.
    pub(super) base: u16,
    _owner: TcpListener,
}

impl PortBlock {
    /// Reserves the next free block in turn, because the clients of an earlier test may still be retrying.
    pub(super) fn reserve() -> Result<Self> {
        let mut candidates: Vec<u16> = BLOCK_RANGE.step_by(BLOCK_PORTS.into()).collect();
        let block_count = candidates.len();
        let mut counter = StartCounter::lock();
        let turn = counter
            .as_mut()
            .and_then(StartCounter::read)
            .unwrap_or_else(|| rand::random::<u16>().into());
        candidates.rotate_left(turn % block_count);
        let block = candidates
            .into_iter()
            .zip(turn..)
            .find_map(|(first, turn)| {
                let owner = TcpListener::bind((Ipv4Addr::LOCALHOST, first)).ok()?;
                let base = first + BASE_OFFSETS[turn / block_count % BASE_OFFSETS.len()];
                let is_free = (base..first + BLOCK_PORTS).all(|port| probe_range(port, 1).is_ok());
                if let Some(counter) = &counter {
                    counter.write((turn + 1) % (block_count * BASE_OFFSETS.len()));
                }
                is_free.then_some(Self {
                    base,
                    _owner: owner,
                })
            });
        block.ok_or_else(|| {
            let Range { start, end } = BLOCK_RANGE;
            Failure::failed(format!(
                "no block of {BLOCK_PORTS} ports is free between {start} and {end}"
            ))
        })
    }
}

/// Returns `count` consecutive free ports, starting at `base` if it is set.
pub(super) fn choose(count: u16, base: Option<u16>) -> Result<Vec<u16>> {
    if let Some(base) = base {
        return probe_range(base, count).map_err(|port| {
            Failure::failed(format!("port {port} is in use or unavailable"))
                .try_next("another --base-port, or omit it to choose free ports automatically")
        });
    }
    first_free(count, PREFERRED_BASE, FALLBACK_BASES, &[])
}

/// Returns `count` consecutive free ports for the Kafka listeners, none of which is in `others`.
/// They follow the cluster's `base` port, unless that is unset or the default.
pub(super) fn choose_for_kafka(count: u16, base: Option<u16>, others: &[u16]) -> Result<Vec<u16>> {
    let preferred = match base {
        None | Some(PREFERRED_BASE) => PREFERRED_KAFKA_BASE,
        Some(base) => base.saturating_add(KAFKA_OFFSET),
    };
    first_free(count, preferred, FALLBACK_KAFKA_BASES, others)
}

/// Returns `count` consecutive free ports that are not in `others`, preferably directly after
/// `last`.
pub(super) fn choose_after(last: u16, count: u16, others: &[u16]) -> Result<Vec<u16>> {
    first_free(count, last.saturating_add(1), FALLBACK_BASES, others)
}

fn first_free(
    count: u16,
    preferred: u16,
    fallbacks: Range<u16>,
    others: &[u16],
) -> Result<Vec<u16>> {
    std::iter::once(preferred)
        .chain(fallbacks.step_by(BASE_STEP))
        .filter_map(|base| probe_range(base, count).ok())
        .find(|ports| !ports.iter().any(|port| others.contains(port)))
        .ok_or_else(|| Failure::failed(format!("no {count} consecutive ports are free")))
}

/// Returns the `count` ports starting at `base` if all are free. Otherwise returns the first
/// unavailable port as the error.
pub(super) fn probe_range(base: u16, count: u16) -> Result<Vec<u16>, u16> {
    // Keep every port bound until all have been checked.
    let mut listeners = Vec::with_capacity(usize::from(count));
    let mut ports = Vec::with_capacity(usize::from(count));
    for step in 0..count {
        let port = base
            .checked_add(step)
            .filter(|port| *port != 0)
            .ok_or(u16::MAX)?;
        listeners.push(TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map_err(|_| port)?);
        // Brokers also listen on IPv6. Other errors mean that the machine has no IPv6, so there is
        // no conflict.
        match TcpListener::bind((Ipv6Addr::LOCALHOST, port)) {
            Err(error) if error.kind() == ErrorKind::AddrInUse => return Err(port),
            ipv6 => listeners.extend(ipv6),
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
        let ports = choose_for_kafka(3, None, &[]).unwrap();
        let others = choose_for_kafka(3, None, &ports[2..]).unwrap();
        assert!(others.iter().all(|port| !ports.contains(port)));
    }

    #[test]
    fn the_end_of_the_range_does_not_overflow() {
        assert!(choose(3, Some(u16::MAX)).is_err());
    }
}
