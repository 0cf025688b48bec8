//! P-METADATA, P-ONE-LEADER and P-ISR: admin operations last, and leaderships are unique and clean.

use std::collections::BTreeMap;

use super::Check;
use super::log::Log;
use super::register::{Freshness, Read, Register, Violation, Write};
use super::report::Report;
use crate::history::{History, Outcome};

/// The operations on one resource.
#[derive(Default)]
struct Resource<'a> {
    writes: Vec<Write<'a, &'a str>>,
    reads: Vec<Read<'a, &'a str>>,
}

pub(super) fn admin_operations(history: &History, report: &mut Report) {
    for (name, resource) in &resources(history) {
        let register = Register::new(&resource.writes, &resource.reads);
        for read in &resource.reads {
            let value = read.value.unwrap_or("absent");
            match register.check(read) {
                None => {}
                Some(Violation::Phantom) => report.add(
                    Check::PhantomMetadata,
                    name,
                    format_args!("the value was {value}, which no operation wrote"),
                    &[read.operation],
                ),
                Some(Violation::Replaced { by, .. }) => report.add(
                    Check::LostAdminWrite,
                    name,
                    format_args!("the value was {value} after a later operation"),
                    &[by, read.operation],
                ),
            }
        }
    }
}

fn resources(history: &History) -> BTreeMap<&str, Resource<'_>> {
    let mut resources: BTreeMap<&str, Resource<'_>> = BTreeMap::new();
    for write in &history.admin_writes {
        if matches!(write.outcome, Outcome::Rejected(_)) {
            continue;
        }
        let resource = resources.entry(write.resource.as_str()).or_default();
        resource.writes.push(Write {
            value: write.value.as_deref(),
            at_least: false,
            invoked: write.invoked,
            visible_from: write.invoked,
            settled: (write.outcome == Outcome::Acked).then_some(write.completed),
            is_transactional: false,
            operation: write,
        });
    }
    for read in &history.admin_reads {
        let resource = resources.entry(read.resource.as_str()).or_default();
        resource.reads.push(Read {
            value: read.value.as_deref(),
            invoked: read.invoked,
            completed: read.completed,
            freshness: if read.current {
                Freshness::Current
            } else {
                Freshness::Stale
            },
            operation: read,
        });
    }
    resources
}

pub(super) fn leaderships(log: &Log<'_>, report: &mut Report) {
    let mut by_epoch = BTreeMap::new();
    for &leadership in &log.leaderships {
        let (epoch, leader) = (leadership.epoch, leadership.leader);
        let first = *by_epoch.entry(epoch).or_insert(leadership);
        if first.leader != leader {
            report.add(
                Check::TwoLeaders,
                log,
                format_args!(
                    "brokers {} and {leader} both led in epoch {epoch}",
                    first.leader
                ),
                &[&first, &leadership],
            );
        }
        if leadership.unclean && !log.settings.lossy {
            report.add(
                Check::UncleanElection,
                log,
                format_args!("broker {leader} was elected uncleanly in epoch {epoch}"),
                &[&leadership],
            );
        }
    }
}
