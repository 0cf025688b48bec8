//! `trimaran queue redrive`: sends dead letters back to their queue, in several requests.

use clap::Args;
use indicatif::ProgressBar;
use trimaran_api::paths;
use trimaran_api::rest::queues::{RedriveBody, RedriveOutcome};

use super::values::Group;
use crate::connection::{Connection, MUTATION_TIMEOUT};
use crate::dev::Signals;
use crate::failure::{Failure, Result};
use crate::output::{Printer, printable, progress_bar};

/// The most dead letters per request, which determines how often the progress is updated.
const STEP_RECORDS_MAX: u32 = 1_000;

/// Arguments of `trimaran queue redrive`.
#[derive(Debug, Args)]
#[command(
    after_help = "A record that its topic still has is requeued for this group alone. Otherwise its \
     copy is appended to the topic, where every consumer receives it. Letters of other groups, and \
     those with neither an original nor a copy, are skipped."
)]
pub(crate) struct RedriveArguments {
    /// The group.
    group: Group,
    /// The most dead letters to process. Default: all that exist at the start.
    #[arg(short = 'n', long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    max_records: Option<u64>,
    /// Also send back letters that a client or an earlier release wrote. Anyone with Write on the
    /// dead-letter topic can write such a letter.
    #[arg(long)]
    trust_headers: bool,
}

impl RedriveArguments {
    pub(super) async fn run(&self, connection: &Connection, printer: &mut Printer) -> Result {
        let (mut sums, bar) = (RedriveOutcome::default(), progress_bar());
        let mut signals = Signals::install()?;
        let result = tokio::select! {
            result = self.redrive(connection, &mut sums, &bar) => result,
            () = signals.next() => {
                let message = format!("interrupted; up to {STEP_RECORDS_MAX} more dead letters may have been processed");
                Err(Failure::interrupted(message).try_next("the same command, to process the rest"))
            }
        };
        bar.finish_and_clear();
        // The requests before a failure stay in effect, so their sums are printed too.
        if result.is_ok() || processed(&sums) > 0 {
            let printed = printer.result(&sums, format_sums);
            return result.and(check_none_kept(&sums)).and(printed);
        }
        result
    }

    /// Sends requests and adds up their outcomes. A failed request is not repeated, because it may
    /// have processed any number of letters.
    async fn redrive(
        &self,
        connection: &Connection,
        sums: &mut RedriveOutcome,
        bar: &ProgressBar,
    ) -> Result {
        let path = self.group.path(paths::QUEUE_REDRIVE);
        let limit = self.max_records.unwrap_or(u64::MAX);
        let mut remaining = u64::MAX;
        loop {
            let count = remaining.min(limit.saturating_sub(processed(sums)));
            if count == 0 {
                return Ok(());
            }
            let count = u32::try_from(count).unwrap_or(u32::MAX);
            let body = RedriveBody {
                max_records: Some(count.min(STEP_RECORDS_MAX)),
                trust_headers: self.trust_headers,
            };
            let sending = connection.post_at_most_once(&path, &body, MUTATION_TIMEOUT);
            let step: RedriveOutcome = sending.await?;
            let before = remaining;
            // Only the first response can set the number, so that records that fail again cannot
            // prolong the command.
            remaining = before.saturating_sub(processed(&step)).min(step.remaining);
            sums.requeued += step.requeued;
            sums.appended += step.appended;
            sums.skipped += step.skipped;
            sums.remaining = remaining;
            (sums.kept, sums.kept_cause) = (step.kept, step.kept_cause);
            if remaining == before {
                let message = format!(
                    "{remaining} dead letters are not available; another redrive may hold them"
                );
                return Err(Failure::failed(message).try_next("the same command in a minute"));
            }
            bar.set_length(limit.min(processed(sums) + remaining));
            bar.set_position(processed(sums));
        }
    }
}

const fn processed(outcome: &RedriveOutcome) -> u64 {
    outcome.requeued + outcome.appended + outcome.skipped
}

fn check_none_kept(sums: &RedriveOutcome) -> Result {
    let Some(cause) = &sums.kept_cause else {
        return Ok(());
    };
    let message = format!(
        "{} dead letters are kept for a later redrive: {}",
        sums.kept,
        printable(cause)
    );
    Err(Failure::failed(message).try_next(
        "remove the cause, or give them up: trimaran queue purge GROUP --topic DEAD_LETTERS",
    ))
}

fn format_sums(sums: &RedriveOutcome) -> String {
    format!(
        "{} requeued, {} appended to their topics, {} skipped, {} remaining",
        sums.requeued, sums.appended, sums.skipped, sums.remaining
    )
}
