//! What `health` reports about the bucket. Each broker reports on its own access and the partitions that
//! it leads.

use std::time::Duration;

use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_data_plane::failures::REPORT_AFTER;
use trimaran_data_plane::log_tiering::{Failing, LogTiering, UploadStatus};
use trimaran_metadata::MetadataImage;
use trimaran_metadata::settings::{REMOTE_COPY_DISABLE, RemoteMode, backs_up_all_topics};
use trimaran_remote_log::RemoteError;
use trimaran_types::Timestamp;

use super::claims::Claim;
use super::{BackupOps, WriterState, format_time, list_names};

/// How long records may wait beyond the upload interval before uploads count as behind.
const LAG_ALLOWANCE: Duration = Duration::from_secs(60);

/// How long cuts may fail before that is reported. Every election abandons one.
const CHECKPOINT_ALLOWANCE: Duration = Duration::from_secs(45);

/// How long a cut may hold a partition's records before that is reported.
const HOLD_ALLOWANCE: Duration = Duration::from_secs(60);

const RESTORE_REMEDY: &str = "if the restore was interrupted, run the same command again, or end it with: trimaran restore --give-up";

const OUTDATED_REMEDY: &str = "stop the producers, and save the leader's newer records with 'trimaran log dump --records --json'; \
    then start the other replicas and follow their advice, or restore the leader's current disk; to give up the bucket's records \
    instead, set unclean.leader.election.enable=true on the topic until this problem ends";

fn problem(
    severity: Severity,
    summary: String,
    cause: &str,
    remedy: &str,
    partitions: usize,
) -> Problem {
    Problem {
        kind: kinds::REMOTE_STORAGE.to_owned(),
        severity,
        summary,
        cause: cause.to_owned(),
        remedy: remedy.to_owned(),
        partitions,
    }
}

fn persists(failing: &Failing) -> bool {
    failing.since.elapsed() >= REPORT_AFTER
}

impl BackupOps {
    /// Returns this broker's problems with tiered storage and the backup.
    pub(crate) fn backup_problems(&self) -> Vec<Problem> {
        let Some(tiering) = &self.tiering else {
            return self.missing_url_problem().into_iter().collect();
        };
        let mut problems: Vec<_> = store_problem(tiering).into_iter().collect();
        problems.extend(unshared_bucket_problem(tiering));
        let (image, now) = (self.metadata.image(), self.metadata.now());
        problems.extend(partition_problems(tiering, &image));
        problems.extend(hold_problem(tiering));
        let writer = self.writer.lock().clone();
        problems.extend(deletion_problem(tiering, writer.failed_deletion.as_ref()));
        problems.extend(checkpoint_problem(&writer, now));
        problems.extend(writer.damage.as_ref().map(|damage| {
            let summary = "the backup cannot be restored completely".to_owned();
            let remedy = "run 'trimaran backup repair', or put the object back and run 'trimaran backup verify'";
            problem(Severity::Degraded, summary, &damage.cause, remedy, 1)
        }));
        problems.extend(closed_topic_problem(&image).filter(|_| writer.began_at.is_some()));
        problems.extend(
            writer
                .restores
                .iter()
                .map(|claim| restore_problem(claim, now)),
        );
        problems.extend(unowned_problem(&writer.unowned));
        problems.extend(self.frozen_topic_problem());
        if let Some(failing) = writer.failing.filter(persists) {
            let summary = "the backup of metadata and offsets is not being written".to_owned();
            let remedy =
                "remove the cause; 'trimaran backup status' shows the age of the last backup";
            problems.push(problem(
                Severity::Degraded,
                summary,
                &failing.cause,
                remedy,
                0,
            ));
        }
        if writer.is_restoring {
            let summary =
                "a restore is unfinished, and no backup is written until it ends".to_owned();
            problems.push(problem(
                Severity::Degraded,
                summary,
                "a restore has begun",
                RESTORE_REMEDY,
                0,
            ));
        }
        if let Some(name) = writer.set_aside.first() {
            let count = writer.set_aside.len();
            problems.push(problem(
                Severity::Note,
                format!("the bucket keeps topics that the cluster lacks: {count}, such as '{name}'"),
                "they left the metadata without a deletion that this broker saw, or were newer than a restored checkpoint",
                "restore each with 'trimaran restore --topic', or delete it with 'trimaran backup purge'",
                0,
            ));
        }
        problems
    }

    fn frozen_topic_problem(&self) -> Option<Problem> {
        let image = self.metadata.image();
        if super::writer::writer_of(&image) != Some(self.metadata.broker_id()) {
            return None;
        }
        let mut frozen = image.topics.iter().filter(|topic| {
            topic.has_remote_partitions()
                && image.effective_config(&topic.name, REMOTE_COPY_DISABLE) == Some("true")
        });
        let name = &frozen.next()?.name;
        let summary = format!(
            "the backup gets no new records of some topics: {}, such as '{name}'",
            frozen.count() + 1
        );
        Some(problem(
            Severity::Note,
            summary,
            "they have remote.log.copy.disable=true",
            "remove that setting to continue their uploads",
            0,
        ))
    }

    fn missing_url_problem(&self) -> Option<Problem> {
        let image = self.metadata.image();
        let broker = self.metadata.broker_id();
        let hosted = image.topics.iter().filter_map(|topic| {
            let name = &topic.name;
            let summary = match RemoteMode::of(&image, name) {
                RemoteMode::Tiered => {
                    format!("this broker can neither upload nor read the tiered topic '{name}'")
                }
                RemoteMode::Copied
                    if image.effective_config(name, REMOTE_COPY_DISABLE) == Some("true") =>
                {
                    return None;
                }
                RemoteMode::Copied
                    if topic.has_remote_partitions() || backs_up_all_topics(&image) =>
                {
                    format!("this broker cannot back up topic '{name}'")
                }
                _ => return None,
            };
            topic
                .partitions()
                .any(|(_, state)| state.replicas.contains(&broker))
                .then_some(summary)
        });
        Some(problem(
            Severity::Degraded,
            hosted.min()?,
            "it has no remote.log.storage.url",
            "give all brokers the same remote.log.storage.url, or end the backup of a topic with remote.log.copy.disable=true",
            0,
        ))
    }
}

fn checkpoint_problem(writer: &WriterState, now: Timestamp) -> Option<Problem> {
    let failing = writer.checkpoint_failing.as_ref();
    let failing = failing.filter(|failing| failing.since.elapsed() >= CHECKPOINT_ALLOWANCE);
    let cause = failing
        .map(|it| &it.cause)
        .or(writer.verdict.objection.as_ref())?;
    let last = writer.verdict.age_ms(now).map_or_else(
        || "it has none".to_owned(),
        |age_ms| format!("the last one is {} s old", age_ms / 1_000),
    );
    let summary = format!("the backup gets no consistent checkpoints; {last}");
    let remedy = "remove the cause; 'trimaran backup list' shows the last consistent checkpoint";
    Some(problem(Severity::Degraded, summary, cause, remedy, 0))
}

fn closed_topic_problem(image: &MetadataImage) -> Option<Problem> {
    let closed: Vec<_> = image
        .topics
        .iter()
        .filter(|topic| topic.is_closed)
        .collect();
    let names = list_names(closed.iter().map(|topic| &topic.name));
    let summary = format!("these topics serve no clients yet: {names}");
    let cause = "a restore opens its topics once all their records and offsets are in place";
    let partitions = closed.iter().map(|topic| topic.partition_count()).sum();
    (partitions > 0).then(|| {
        problem(
            Severity::Degraded,
            summary,
            cause,
            RESTORE_REMEDY,
            partitions,
        )
    })
}

fn restore_problem(claim: &Claim, now: Timestamp) -> Problem {
    let names = list_names(claim.topics.iter().map(|topic| &topic.name));
    let summary = format!(
        "a restore that began at {} is unfinished: {names}",
        format_time(claim.restore.at)
    );
    let mut cause = "the bucket keeps what it has copied".to_owned();
    if let Some(hold) = claim.hold.filter(|hold| now < hold.deadline) {
        let [since, deadline] = [hold.since, hold.deadline].map(format_time);
        cause += &format!(", and it holds the checkpoints since {since} until {deadline}");
    }
    problem(Severity::Note, summary, &cause, RESTORE_REMEDY, 0)
}

fn hold_problem(tiering: &LogTiering) -> Option<Problem> {
    let statuses = tiering.statuses().into_iter();
    let held = statuses.filter_map(|status| Some((status.partition, status.hold?)));
    let held: Vec<_> = held
        .filter(|(_, (_, age))| *age >= HOLD_ALLOWANCE)
        .collect();
    let (partition, (cut, age)) = held.iter().max_by_key(|(_, (_, age))| *age)?;
    let summary = format!(
        "a checkpoint has held the records of {partition} for {} s, so deletions and compaction free no space there",
        age.as_secs()
    );
    let cause = format!(
        "the cut of {} waits for uploads, or for a large transaction",
        format_time(cut.at)
    );
    let remedy =
        "check the store and the network; the hold ends by itself when the cut is given up";
    Some(problem(Severity::Note, summary, &cause, remedy, held.len()))
}

fn unowned_problem(unowned: &[String]) -> Option<Problem> {
    let summary = format!(
        "the bucket has folders without a recorded owner: {}, such as {}",
        unowned.len(),
        unowned.first()?
    );
    let cause = "an earlier release, another cluster or another program has left them, and they may have records";
    let remedy =
        "Trimaran never deletes them; if you do not need them, delete them with the store's tools";
    Some(problem(Severity::Note, summary, cause, remedy, 0))
}

fn store_problem(tiering: &LogTiering) -> Option<Problem> {
    let location = &tiering.config().location;
    if tiering.storage().is_none() {
        let summary = format!("{location} is not used yet");
        let cause = "it needs metadata.version 10";
        let remedy = "once every node has this release: trimaran features upgrade";
        return Some(problem(Severity::Note, summary, cause, remedy, 0));
    }
    let (failing, error) = tiering.store_failure()?;
    let remedy = match error {
        RemoteError::Unavailable { .. } | RemoteError::Conflict { .. } if !persists(&failing) => {
            return None;
        }
        RemoteError::Foreign { .. } => {
            "use another prefix, or run 'trimaran restore', which also takes back a prefix that was this cluster's"
        }
        RemoteError::Denied { .. } => {
            "correct the credentials in the broker's environment, and restart it"
        }
        _ => {
            "check the store and remote.log.storage.url; producers continue while there is disk space"
        }
    };
    let summary = format!("this broker cannot use {location}");
    Some(problem(
        Severity::Degraded,
        summary,
        &failing.cause,
        remedy,
        0,
    ))
}

fn unshared_bucket_problem(tiering: &LogTiering) -> Option<Problem> {
    let failing = tiering.unshared_bucket().filter(persists)?;
    let summary = format!(
        "not all brokers use the bucket {}",
        tiering.config().location
    );
    let remedy = "give all brokers the same remote.log.storage.url, credentials and mounts; first copy whatever \
                  a broker has uploaded under topics/ in another place";
    Some(problem(
        Severity::Degraded,
        summary,
        &failing.cause,
        remedy,
        0,
    ))
}

/// `of_writer` is the failure of the backup's cleanup, and whether it is a denial.
fn deletion_problem(tiering: &LogTiering, of_writer: Option<&(Failing, bool)>) -> Option<Problem> {
    let statuses = tiering.statuses().into_iter();
    let denials: Vec<_> = statuses
        .filter_map(|status| status.denied_deletion)
        .collect();
    // An outage of the whole store has its own problem.
    let is_reported = |(failing, is_denied): &&(Failing, bool)| {
        *is_denied || (persists(failing) && tiering.store_failure().is_none())
    };
    let of_writer = of_writer.filter(is_reported);
    let cause = denials
        .first()
        .or(of_writer.map(|(failing, _)| &failing.cause))?;
    let is_denied = !denials.is_empty() || of_writer.is_some_and(|(_, is_denied)| *is_denied);
    let reason = if is_denied {
        "the store denies deletions"
    } else {
        "their deletion fails"
    };
    let summary = format!("the bucket keeps deleted records, because {reason}");
    let remedy = "allow the brokers to delete objects, or wait until the store's retention ends; uploads continue";
    Some(problem(
        Severity::Degraded,
        summary,
        cause,
        remedy,
        denials.len(),
    ))
}

fn partition_problems(tiering: &LogTiering, image: &MetadataImage) -> Vec<Problem> {
    let statuses = tiering.statuses();
    let lag_max = tiering.config().upload_interval + LAG_ALLOWANCE;
    let failure = |status: &UploadStatus| {
        let failing = status.failing.as_ref().filter(|failing| persists(failing));
        failing.map(|failing| failing.cause.clone())
    };
    let group = |severity, what: &str, remedy, cause: &dyn Fn(&UploadStatus) -> Option<String>| {
        let affected: Vec<_> = statuses
            .iter()
            .filter_map(|status| Some((status, cause(status)?)))
            .collect();
        let (worst, cause) = affected.iter().max_by_key(|(status, _)| status.lag_time)?;
        let count = affected.len();
        let lag = affected.iter().map(|(status, _)| status.lag).sum::<u64>();
        let mut summary = format!("{} {what}", worst.partition);
        if count > 1 {
            summary += &format!(", and so do {} more partitions", count - 1);
        }
        if lag > 0 {
            let seconds = worst.lag_time.as_secs();
            summary += &format!("; {lag} records are not uploaded, the oldest for {seconds} s");
        }
        Some(problem(severity, summary, cause, remedy, count))
    };
    let damage = group(
        Severity::Critical,
        "has records in the bucket that cannot be read",
        "run 'trimaran backup repair'; if that fails, put the object back, or give those records up with \
         'trimaran topic delete-records' or by turning remote.storage.enable off",
        &|status| status.damage.first().cloned(),
    );
    let outdated = group(
        Severity::Critical,
        "has committed records in the bucket that its leader lacks",
        OUTDATED_REMEDY,
        &|status| failure(status).filter(|_| status.is_outdated),
    );
    let restoring = group(
        Severity::Degraded,
        "serves no clients until it has its records from the bucket",
        "wait, or remove the cause",
        &|status| {
            let is_explained =
                image.topics.is_closed(&status.partition.topic) && failure(status).is_none();
            (status.is_restoring && !is_explained)
                .then(|| failure(status).unwrap_or_else(|| "it is being restored".to_owned()))
        },
    );
    let behind = group(
        Severity::Degraded,
        "falls behind with its uploads",
        "check the store and the network; the brokers keep the records, so watch their disk space",
        &|status| {
            let is_slow = status.lag_time > lag_max;
            let cause =
                failure(status).or_else(|| is_slow.then(|| "the uploads are too slow".to_owned()));
            cause
                .filter(|_| status.damage.is_empty() && !status.is_restoring && !status.is_outdated)
        },
    );
    [damage, outdated, restoring, behind]
        .into_iter()
        .flatten()
        .collect()
}
