//! [`Ledger`]: every record that a client has sent, and what has happened to its copies. It checks P-KEEP.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use trimaran_types::Offset;

use super::copies::{CopyIndex, FileId, FileKind, RecordCopy, Removal, Volume};
use super::topics::Topic;
use super::{DAY_MS, Disaster};
use crate::cluster::Cluster;
use crate::runtime::{Violation, elapsed};
use crate::store;
use crate::workloads::RecordId;

/// How early a record may expire. A broker's estimate of the cluster's time can be a heartbeat old.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(5);

/// What has changed the disks since the last audit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Product,
    PowerCut,
    Disaster(Disaster),
}

pub(super) struct Record {
    pub(super) id: RecordId,
    pub(super) topic: Rc<Topic>,
    pub(super) sent_at: Duration,
    /// The acknowledged offset.
    pub(super) offset: Option<Offset>,
    /// Whether a disaster has destroyed the last copy. A volume that returns later does not undo
    /// that, because the cluster may have reused the offset without any evidence of the record.
    pub(super) is_destroyed: bool,
    /// Whether a disaster has left only copies that were already set aside.
    pub(super) has_lost_last_log: bool,
    /// The steps that have removed copies, with their descriptions.
    removals: Vec<(Step, Rc<str>)>,
}

impl Record {
    /// Returns whether the record is acknowledged, and neither DeleteRecords nor retention permits its removal.
    pub(super) fn is_retained(&self) -> bool {
        let age = elapsed() + CLOCK_TOLERANCE - self.sent_at;
        self.offset
            .is_some_and(|it| it >= self.topic.deleted_before.get())
            && self.topic.short_retention.is_none_or(|limit| age < limit)
    }

    /// Describes how the record has lost copies.
    pub(super) fn history(&self) -> String {
        let steps = self.removals.iter();
        steps.fold(String::new(), |text, (_, step)| text + "\n    " + step)
    }

    /// Returns whether the product has removed no copy since a disaster did.
    fn was_last_hit_by_disaster(&self) -> bool {
        let mut steps = self.removals.iter().map(|(step, _)| *step);
        matches!(
            steps.rfind(|it| *it != Step::PowerCut),
            Some(Step::Disaster(_))
        )
    }
}

#[derive(Default)]
pub(super) struct Ledger {
    /// The records, by their ids.
    records: Vec<Record>,
    index: CopyIndex,
    /// The records that have been acknowledged since the last audit.
    unaudited: BTreeSet<RecordId>,
    /// The records that power cuts have taken from each segment, and that only its journal can write there again.
    unreplayed: BTreeMap<FileId, Vec<RecordId>>,
}

impl Ledger {
    /// Adds a record that is about to be sent.
    pub(super) fn add(&mut self, topic: &Rc<Topic>) -> RecordId {
        let id = self.records.len() as RecordId;
        self.records.push(Record {
            id,
            topic: Rc::clone(topic),
            sent_at: elapsed(),
            offset: None,
            is_destroyed: false,
            has_lost_last_log: false,
            removals: Vec::new(),
        });
        id
    }

    pub(super) fn acknowledge(&mut self, id: RecordId, offset: Offset) {
        self.records[id as usize].offset = Some(offset);
        self.unaudited.insert(id);
    }

    pub(super) fn record(&self, id: RecordId) -> &Record {
        &self.records[id as usize]
    }

    /// Returns the records of a topic in the order in which they were sent.
    pub(super) fn records_of(&self, topic: &Topic) -> impl DoubleEndedIterator<Item = &Record> {
        self.records
            .iter()
            .filter(move |it| it.topic.name == topic.name)
    }

    pub(super) fn copies_of(&self, record: &Record) -> &[RecordCopy] {
        self.index.copies_of(record.id)
    }

    /// Scans all disks and the bucket, and attributes the removed copies to `step`.
    ///
    /// # Errors
    /// Fails if the product has destroyed the last copy of a retained record.
    pub(super) fn audit(&mut self, cluster: &Cluster, step: Step) -> Result<(), Violation> {
        let mut removals = store::with(|store| self.index.scan_bucket(&store.objects));
        for broker in &cluster.brokers {
            let disk = broker.log_disk().expect("the node is a broker");
            removals.extend(self.index.scan_disk(broker.id, disk));
        }
        let mut affected = std::mem::take(&mut self.unaudited);
        for mut removal in removals {
            self.track_replay(&mut removal, step);
            if removal.file.kind == FileKind::Transient {
                // The routine end of a transient copy matters only if it was the last one.
                removal
                    .records
                    .retain(|id| self.index.copies_of(*id).is_empty());
            }
            let Some(first) = removal.records.first() else {
                continue;
            };
            let topic = &self.records[*first as usize].topic;
            let text: Rc<str> = describe(cluster, topic, &removal, step).into();
            tracing::debug!(target: "simulation", records = removal.records.len(), "{text}");
            for id in &removal.records {
                self.note_removal(*id, removal.file.kind, step, &text);
            }
            affected.extend(removal.records);
        }
        let affected = affected.iter().map(|id| &self.records[*id as usize]);
        let lost = affected.filter(|it| self.copies_of(it).is_empty());
        let lost: Vec<&Record> = lost
            .filter(|it| it.is_retained() && !it.is_destroyed)
            .collect();
        let Some(first) = lost.first() else {
            return Ok(());
        };
        let detail = format!(
            "no copy is left of {}. These steps removed the copies of the first:{}",
            describe_records(&lost),
            first.history()
        );
        Err(Violation::new("P-KEEP last-copy", detail))
    }

    /// A journal holds bytes for a position in a segment. A disaster that strikes the segment before they are written there
    /// removes these records, as it would if the segment itself had been synced.
    fn track_replay(&mut self, removal: &mut Removal, step: Step) {
        if removal.file.kind != FileKind::Log {
            return;
        }
        let unreplayed = self.unreplayed.remove(&removal.file).unwrap_or_default();
        match step {
            Step::PowerCut => {
                let records = [unreplayed, removal.records.clone()].concat();
                self.unreplayed.insert(removal.file.clone(), records);
            }
            Step::Disaster(_) => removal.records.extend(unreplayed),
            Step::Product => {}
        }
    }

    fn note_removal(&mut self, id: RecordId, kind: FileKind, step: Step, text: &Rc<str>) {
        let (record, copies) = (&mut self.records[id as usize], self.index.copies_of(id));
        match step {
            Step::Product => {}
            // The copy that outlived a disaster may be one that its broker had yet to sync.
            Step::PowerCut => {
                record.is_destroyed |= copies.is_empty() && record.was_last_hit_by_disaster();
            }
            Step::Disaster(_) => {
                let mut kinds = copies.iter().map(|it| it.file.kind);
                record.is_destroyed |= kinds.clone().all(|it| it == FileKind::Transient);
                record.has_lost_last_log |= kind == FileKind::Log && kinds.all(|it| it != kind);
            }
        }
        record.removals.push((step, Rc::clone(text)));
    }
}

/// Names the acknowledged records of the first record's topic, and counts the others.
pub(super) fn describe_records(records: &[&Record]) -> String {
    let topic = &records[0].topic.name;
    let of_topic = records.iter().filter(|it| it.topic.name == *topic);
    let offsets: Vec<Offset> = of_topic.filter_map(|it| it.offset).collect();
    let (count, first, last) = (offsets.len(), offsets[0], offsets[offsets.len() - 1]);
    let text = format!("{count} acknowledged records of {topic}-0, from offset {first} to {last}");
    match records.len() - count {
        0 => text,
        others => format!("{text}, and {others} of other topics"),
    }
}

fn describe(cluster: &Cluster, topic: &Topic, removal: &Removal, step: Step) -> String {
    let actor = match step {
        Step::Product => "Trimaran".to_owned(),
        Step::PowerCut => "a power cut".to_owned(),
        Step::Disaster(disaster) => format!("the disaster {disaster}"),
    };
    let verb = if removal.is_truncation {
        "truncated"
    } else {
        "removed or renamed"
    };
    let (time, path, volume) = (
        elapsed().as_secs_f64(),
        &removal.file.path,
        removal.file.volume,
    );
    let text = format!("at {time:.2} s, {actor} {verb} {path} on {volume}");
    let mut brokers = cluster.brokers.iter();
    let Some(broker) = brokers.find(|it| Volume::Broker(it.id) == volume) else {
        return text;
    };
    let role = match topic.state(cluster) {
        Some(state) if state.leader.is_none() => "while the partition has no leader",
        Some(state) if state.leader.is_some_and(|it| it.0 == broker.id) => "the leader",
        Some(state) if state.replicas.iter().any(|it| it.0 == broker.id) => "a follower",
        _ => "not a replica",
    };
    match broker.machine.clock_offset_ms() / DAY_MS {
        0 => format!("{text} ({role})"),
        days => format!("{text} ({role}; its clock is wrong by {days:+} days)"),
    }
}
