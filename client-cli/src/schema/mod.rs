//! `trimaran schema`, and the registry client that `produce` and `consume` share with it.

mod diff;
mod file;
mod import;
mod line_diff;
mod register;
mod registry;
mod selector;
mod settings;
mod show;

use clap::Subcommand;
use serde_json::json;
use trimaran_types::schemas::SubjectName;

pub(crate) use registry::{Registry, optional};
pub(crate) use selector::{SubjectVersion, VersionSelector};

use crate::connection::Connection;
use crate::failure::Result;
use crate::output::{Printer, list};

/// Subcommands of `trimaran schema`.
#[derive(Debug, Subcommand)]
pub(crate) enum SchemaCommand {
    /// List the subjects with their latest versions, or the versions of one subject.
    #[command(visible_alias = "ls")]
    List(show::ListArguments),
    /// Show a version of a subject, or the schema with an id.
    Show(show::ShowArguments),
    /// Register a schema file as the next version of a subject, unless the subject has it already.
    Register(register::RegisterArguments),
    /// Check whether a schema file is compatible with a subject. The exit code is 1 if it is not.
    Check(register::CheckArguments),
    /// Compare two versions of a subject, or a version and a file.
    Diff(diff::DiffArguments),
    /// Soft-delete a subject or one of its versions. Existing records remain readable.
    #[command(visible_alias = "rm")]
    Delete {
        /// The subject.
        subject: SubjectName,
        /// A version number or 'latest'. Default: all versions.
        #[arg(value_name = "VERSION")]
        selector: Option<VersionSelector>,
        /// Remove what is already soft-deleted. Records with these schemas become unreadable.
        #[arg(long)]
        permanent: bool,
    },
    /// Show or change the compatibility level of a subject or of the registry.
    Compatibility(settings::LevelArguments),
    /// Show or change the configuration of a subject, a context or the registry.
    Config(settings::ConfigArguments),
    /// Show or change the mode of a subject or of the registry.
    Mode(settings::ModeArguments),
    /// Copy another schema registry, keeping its ids, versions, contexts and configuration.
    Import(import::ImportArguments),
}

impl SchemaCommand {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let (registry, printer) = (Registry::new(connection), &mut printer);
        match self {
            Self::List(arguments) => arguments.run(registry, printer).await,
            Self::Show(arguments) => arguments.run(registry, printer).await,
            Self::Register(arguments) => arguments.run(registry, printer).await,
            Self::Check(arguments) => arguments.run(registry, printer).await,
            Self::Diff(arguments) => Box::pin(arguments.run(registry, printer)).await,
            Self::Compatibility(arguments) => arguments.run(registry, printer).await,
            Self::Config(arguments) => arguments.run(registry, printer).await,
            Self::Mode(arguments) => arguments.run(registry, printer).await,
            Self::Import(arguments) => Box::pin(arguments.run(registry, printer)).await,
            Self::Delete {
                subject,
                selector,
                permanent,
            } => {
                let deleted = registry.delete(subject.as_str(), selector, permanent);
                let deleted = deleted.await?;
                let result =
                    json!({ "subject": subject, "deleted": deleted, "permanent": permanent });
                printer.result(&result, |_| {
                    let verb = match permanent {
                        true => "permanently deleted",
                        false => "soft-deleted",
                    };
                    let plural = if deleted.len() == 1 { "" } else { "s" };
                    let versions = list(&deleted);
                    format!("{verb} version{plural} {versions} of subject '{subject}'")
                })
            }
        }
    }
}
