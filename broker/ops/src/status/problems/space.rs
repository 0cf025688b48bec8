//! The problems of log directories that are filling, of failed moves between them, and of replicas
//! that none of them can take.

use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_data_plane::replicas::{DirSpace, Replicas};

pub(super) fn problems(replicas: &Replicas) -> Vec<Problem> {
    let spaces = replicas
        .dirs()
        .iter()
        .filter_map(|dir| Some((dir.absolute_path(), replicas.space_of(dir)?)));
    let mut problems: Vec<_> = spaces
        .filter(|(_, it)| it.needs_attention)
        .map(|(path, space)| of_space(&path, &space))
        .collect();
    let failed = replicas.failed_dir_moves();
    problems.extend(failed.iter().find_map(|(id, cause)| {
        Some(Problem {
            kind: kinds::DISK_SPACE.to_owned(),
            severity: Severity::Note,
            summary: format!(
                "{} could not move to another log directory",
                replicas.get(*id)?.topic()
            ),
            cause: cause.clone(),
            remedy: "remove the cause, and request the move again".to_owned(),
            partitions: failed.len(),
        })
    }));
    let waiting = replicas.waiting_replicas();
    problems.extend(waiting.first().map(|first| {
        Problem {
            kind: kinds::PLACEMENT.to_owned(),
            severity: Severity::Degraded,
            summary: format!(
                "replicas wait for a log directory that can take them: {} in total",
                waiting.len()
            ),
            cause: format!("{}: the broker {}", first.name, first.obstacle),
            remedy: "free space, add or uncordon a directory, or choose another broker with \
                 `trimaran reassign`"
                .to_owned(),
            partitions: waiting.len(),
        }
    }));
    problems
}

fn of_space(path: &str, space: &DirSpace) -> Problem {
    let percent = space.free_bytes as f64 * 100.0 / space.total_bytes as f64;
    let forecast = match space.time_left.map(|it| it.as_secs()) {
        Some(seconds @ ..120) => format!("it is full in {seconds} s"),
        Some(seconds @ ..7_200) => format!("it is full in {} minutes", seconds / 60),
        Some(seconds @ ..172_800) => format!("it is full in {} hours", seconds / 3_600),
        Some(seconds @ ..31_536_000) => format!("it is full in {} days", seconds / 86_400),
        _ => "it is not filling".to_owned(),
    };
    Problem {
        kind: kinds::DISK_SPACE.to_owned(),
        severity: Severity::Degraded,
        summary: format!(
            "the disk of {path} has {percent:.1} % free ({} MiB)",
            space.free_bytes >> 20
        ),
        cause: format!("at the recent rate, {forecast}"),
        remedy: "enlarge the disk, shorten retention, or move replicas with `trimaran broker \
                 move` or `trimaran reassign`"
            .to_owned(),
        partitions: 0,
    }
}
