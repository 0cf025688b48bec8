//! `trimaran schema import`: copies another registry.
//!
//! The command reads the whole source before it changes anything. It then puts the registry into the
//! mode `IMPORT`, so that no other registration can take an id of the source. Every step is
//! idempotent, so an interrupted import is completed by running it again.

mod copy;
mod snapshot;
mod source;

use clap::Args;
use indicatif::ProgressBar;
use trimaran_types::schemas::RegistryMode;

use super::Registry;
use super::settings::Setting;
use crate::dev::Signals;
use crate::failure::{Failure, Result};
use crate::output::{Printer, progress_bar};
use copy::{ImportSummary, is_rejection};
use snapshot::Snapshot;
use source::SourceOptions;

/// Arguments of `trimaran schema import`.
#[derive(Debug, Args)]
#[command(
    after_help = "The registry is in the mode IMPORT while the command runs, and accepts no other new \
     schemas. Afterwards it returns to its previous mode, or to READWRITE if that was IMPORT. The \
     command can be repeated, to complete an interrupted import or to copy newer versions.\n\n\
     The connection options apply only to the cluster. The source receives only the credentials in \
     the --source options."
)]
pub(crate) struct ImportArguments {
    #[command(flatten)]
    source: SourceOptions,
    /// Leave the registry in the mode IMPORT, so that it assigns no ids before the final import.
    #[arg(long)]
    keep_import_mode: bool,
}

impl ImportArguments {
    pub(super) async fn run(&self, registry: Registry<'_>, printer: &mut Printer) -> Result {
        let bar = progress_bar();
        let summary = Box::pin(self.import(registry, &bar)).await;
        bar.finish_and_clear();
        let summary = summary?;
        let printed = printer.result(&summary, ImportSummary::text);
        summary.to_result().and(printed)
    }

    async fn import(&self, registry: Registry<'_>, bar: &ProgressBar) -> Result<ImportSummary> {
        let snapshot = Box::pin(self.source.read(bar)).await?;
        let previous = Setting::MODE.get(registry, None).await?;
        let final_mode = self.final_mode(previous.as_deref());
        let mut signals = Signals::install()?;
        // A signal does not cancel this request, which could otherwise overtake the restoration.
        let copied = match set_mode(registry, RegistryMode::Import).await {
            Ok(()) => copy_until_signal(&snapshot, registry, bar, &mut signals).await,
            Err(failure) if is_rejection(&failure) || failure.is_permanent() => {
                return Err(failure);
            }
            Err(failure) => Err(failure),
        };
        if let Err(failure) = set_mode(registry, final_mode).await {
            let note = format!(
                "The registry may still be in the mode IMPORT. Repeat the import, and then check \
                 that 'trimaran schema mode' shows {final_mode}."
            );
            return Err(copied.err().unwrap_or(failure).with_note(note));
        }
        copied.map(|summary| summary.with_mode(final_mode))
    }

    /// Returns the mode to leave the registry in. If it was `IMPORT`, an earlier import was killed or
    /// has kept that mode.
    fn final_mode(&self, previous: Option<&str>) -> RegistryMode {
        match previous.and_then(|mode| mode.parse().ok()) {
            _ if self.keep_import_mode => RegistryMode::Import,
            None | Some(RegistryMode::Import) => RegistryMode::ReadWrite,
            Some(mode) => mode,
        }
    }
}

async fn copy_until_signal(
    snapshot: &Snapshot,
    registry: Registry<'_>,
    bar: &ProgressBar,
    signals: &mut Signals,
) -> Result<ImportSummary> {
    tokio::select! {
        summary = Box::pin(copy::copy(snapshot, registry, bar)) => summary,
        () = signals.next() => {
            let failure = Failure::interrupted("interrupted: the import is incomplete");
            Err(failure.try_next("the same command again, before any new schema is registered"))
        }
    }
}

/// Sets the registry's mode. The default mode is set by removing the setting.
async fn set_mode(registry: Registry<'_>, mode: RegistryMode) -> Result {
    let value = (mode != RegistryMode::default()).then(|| mode.name());
    Setting::MODE.set(registry, None, value, true).await
}

fn start_phase(bar: &ProgressBar, message: &'static str, steps: usize) {
    bar.set_length(steps as u64);
    bar.set_position(0);
    bar.set_message(message);
}
