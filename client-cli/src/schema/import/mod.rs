//! `trimaran schema import`: copies another registry.
//!
//! The command reads the whole source before it changes anything. It then puts the registry into the
//! mode `IMPORT` and reserves the ids of the source, so that no other registration can take one. Every
//! step is idempotent, so an interrupted import is completed by running it again.

mod copy;
mod source;

use clap::Args;
use indicatif::ProgressBar;
use reqwest::Method;
use trimaran_api::rest::registry_snapshot::Snapshot;
use trimaran_api::rest::schemas::ModeData;
use trimaran_types::limits::IMPORTED_SCHEMA_ID_MAX;
use trimaran_types::schemas::{ContextName, RegistryMode};

use super::Registry;
use super::registry::flag;
use super::settings::Setting;
use crate::dev::Signals;
use crate::failure::{Failure, Result};
use crate::output::{Printer, notice, progress_bar};
use copy::{ImportSummary, is_rejection};
use source::SourceOptions;

const UNRESERVED_IDS: &str = "The registry stays in the mode IMPORT, because it has not reserved the ids of \
    the source. That needs metadata.version 9: trimaran features upgrade";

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
        let mut signals = Signals::install()?;
        let mut contexts = Vec::new();
        // A signal does not cancel these requests, which could otherwise overtake the restoration.
        let copied = match self
            .enter_import_mode(registry, &snapshot, &mut contexts)
            .await
        {
            Ok(()) => copy_until_signal(&snapshot, registry, bar, &mut signals).await,
            Err(failure) => Err(failure),
        };
        let is_complete = copied.as_ref().is_ok_and(|it| it.to_result().is_ok());
        for context in &mut contexts {
            if !is_complete && !context.has_reserved_ids {
                context.final_mode = RegistryMode::Import;
                notice(UNRESERVED_IDS);
            } else if let Err(failure) = context.restore_mode(registry).await {
                let note = format!(
                    "The registry may still be in the mode IMPORT. Repeat the import, and then check \
                     that 'trimaran schema mode' shows {}.",
                    context.final_mode
                );
                return Err(copied.err().unwrap_or(failure).with_note(note));
            }
        }
        copied.map(|summary| summary.with_mode(contexts[0].final_mode))
    }

    /// Adds each context whose mode may have changed to `entered`, starting with the default one.
    async fn enter_import_mode(
        &self,
        registry: Registry<'_>,
        snapshot: &Snapshot,
        entered: &mut Vec<ImportedContext>,
    ) -> Result {
        for (name, highest) in &snapshot.highest_ids {
            let scope = name.scope().map(String::from);
            let final_mode = self.final_mode(
                Setting::MODE
                    .get(registry, scope.as_deref())
                    .await?
                    .as_deref(),
            );
            let (path, query) = (Setting::MODE.path(scope.as_deref())?, [flag("force", true)]);
            let body = ModeData {
                mode: RegistryMode::Import.to_string(),
                reserved_id: Some(IMPORTED_SCHEMA_ID_MAX.min(*highest)),
            };
            let result: Result<ModeData> =
                registry.send(Method::PUT, &path, &query, Some(&body)).await;
            match &result {
                // The copy then lists the context's versions as rejected.
                Err(failure) if is_rejection(failure) && *name != ContextName::DEFAULT => continue,
                Err(failure) if is_rejection(failure) || failure.is_permanent() => {}
                _ => entered.push(ImportedContext {
                    scope,
                    final_mode,
                    has_reserved_ids: result.as_ref().is_ok_and(|it| it.reserved_id.is_some()),
                }),
            }
            result?;
        }
        Ok(())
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
            Err(failure.try_next("the same command again"))
        }
    }
}

/// A context that the import has put into the mode `IMPORT`.
struct ImportedContext {
    /// The context's qualifier, or `None` for the default context.
    scope: Option<String>,
    final_mode: RegistryMode,
    has_reserved_ids: bool,
}

impl ImportedContext {
    /// The default mode is set by removing the setting.
    async fn restore_mode(&self, registry: Registry<'_>) -> Result {
        let value = (self.final_mode != RegistryMode::default()).then(|| self.final_mode.name());
        Setting::MODE
            .set(registry, self.scope.as_deref(), value, true)
            .await
    }
}

fn start_phase(bar: &ProgressBar, message: &'static str, steps: usize) {
    bar.set_length(steps as u64);
    bar.set_position(0);
    bar.set_message(message);
}
