//! The disasters that change the volume of a stopped broker.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use trimaran_sim_disk::{NodeDisk, VolumeSnapshot};

use super::ledger::Step;
use super::outage::Victim;
use super::{Disaster, Outcome, Search};
use crate::checks::replicas;
use crate::runtime::random;

/// The file without which a broker rightly refuses to use the logs in a directory.
const IDENTITY_FILE: &str = "meta.properties";
const CLEAN_SHUTDOWN_FILE: &str = ".kafka_cleanshutdown";

/// What a disaster has done.
#[derive(Default)]
struct Damage {
    description: String,
    /// Whether the only effect is a gap before a later segment.
    is_gap: bool,
    /// Whether the broker may refuse to start.
    prevents_start: bool,
}

impl Damage {
    fn new(description: String) -> Self {
        Self {
            description,
            ..Self::default()
        }
    }
}

impl Search<'_> {
    pub(super) fn damage(&self, victim: &Victim) -> Outcome {
        let (node, disaster) = (&victim.node, victim.disaster);
        let disk = node.log_disk().expect("a victim is a broker");
        let damage = self.apply(Step::Disaster(disaster), || match disaster {
            Disaster::RestoredVolume => Some(self.restore_volume(victim, disk)),
            Disaster::LostWrites => Some(lose_writes(disk, &victim.recent)),
            Disaster::LostSegment => self.lose_segment(disk),
            Disaster::LostFile => lose_files(disk),
            Disaster::LostVolume => {
                disk.wipe();
                Some(Damage::new("all files".to_owned()))
            }
            _ => None,
        })?;
        let Some(damage) = damage else {
            return Ok(());
        };
        self.record(
            disaster,
            &format!("{}: {}", node.name(), damage.description),
        );
        node.may_exit.set(true);
        self.is_damage_evident
            .set(self.is_damage_evident.get() && damage.is_gap);
        let mut expectations = self.expectations.borrow_mut();
        expectations.note_damage(&self.cluster, node.id, disaster);
        if damage.prevents_start {
            expectations.allow_any_failure();
        }
        Ok(())
    }

    fn restore_volume(&self, victim: &Victim, disk: &NodeDisk) -> Damage {
        if random::one_in(2) {
            disk.restore(&victim.recent);
            return Damage::new("a snapshot from just before the outage".to_owned());
        }
        let snapshots = &self.snapshots.borrow()[&victim.node.id];
        let number = random::between(1, snapshots.len() as u64) as usize;
        disk.restore(&snapshots[number - 1]);
        Damage::new(format!("snapshot {number} of {}", snapshots.len()))
    }

    /// Removes the first, the last or any segment of a log, if the broker has one.
    fn lose_segment(&self, disk: &NodeDisk) -> Option<Damage> {
        let topics = random::shuffled(&self.topics).into_iter();
        let mut logs = topics.map(|it| replicas::segments(disk, &format!("{}-0", it.name)));
        let segments = logs.find(|it| !it.is_empty())?;
        let last = segments.len() - 1;
        let index = random::pick(&[0, last, random::between(0, last as u64) as usize]);
        disk.lose(&segments[index]);
        Some(Damage {
            is_gap: index < last,
            ..Damage::new(segments[index].display().to_string())
        })
    }
}

/// Returns all segments, or a random half of the logs' files, to their state in `earlier`.
fn lose_writes(disk: &NodeDisk, earlier: &VolumeSnapshot) -> Damage {
    let affects_only_records = random::one_in(2);
    let mut count = 0;
    for (path, _) in disk.files() {
        let name = file_name(&path);
        let has_records = name.ends_with(".log") || name.starts_with("flush-journal");
        let is_drawn = if affects_only_records {
            has_records
        } else {
            random::one_in(2)
        };
        // Lost writes below a current mark of a clean shutdown would leave no evidence.
        if name == CLEAN_SHUTDOWN_FILE || (is_drawn && name != IDENTITY_FILE) {
            disk.restore_file(earlier, &path);
            count += 1;
        }
    }
    let kind = if affects_only_records {
        "segments and journals"
    } else {
        "random files"
    };
    Damage::new(format!("{count} {kind}"))
}

/// Removes up to three files or log directories. All kinds of files are equally likely.
fn lose_files(disk: &NodeDisk) -> Option<Damage> {
    let mut by_kind: BTreeMap<String, Vec<PathBuf>> = BTreeMap::new();
    for (path, _) in disk.files() {
        let kind = file_name(&path).trim_start_matches(|it: char| it.is_ascii_digit());
        if kind == "partition.metadata" {
            let directories = by_kind.entry("directory".to_owned()).or_default();
            directories.extend(path.parent().map(Path::to_owned));
        }
        by_kind.entry(kind.to_owned()).or_default().push(path);
    }
    let kinds = random::shuffled(by_kind.values()).into_iter();
    let kinds = kinds.take(random::between(1, 3) as usize);
    let lost: Vec<PathBuf> = kinds.map(|paths| random::pick(paths)).collect();
    lost.iter().for_each(|path| disk.lose(path));
    (!lost.is_empty()).then(|| Damage {
        prevents_start: lost.iter().any(|it| file_name(it) == IDENTITY_FILE),
        ..Damage::new(format!("{lost:?}"))
    })
}

fn file_name(path: &Path) -> &str {
    path.file_name()
        .and_then(|it| it.to_str())
        .unwrap_or_default()
}
