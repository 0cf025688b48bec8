//! `trimaran schema register` and `trimaran schema check`: submit a schema file.

use std::path::PathBuf;

use clap::Args;
use reqwest::Method;
use trimaran_api::rest::schemas::{CompatibilityData, SchemaData};
use trimaran_types::schemas::SubjectName;

use super::file::FileOptions;
use super::registry::{flag, versions_path};
use super::{Registry, VersionSelector};
use crate::failure::{Failure, Result};
use crate::output::{Printer, printable};

/// Arguments of `trimaran schema register`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  \
    trimaran schema register orders-value order.avsc\n  \
    trimaran schema register orders-value order.proto --reference money.proto=money:1")]
pub(crate) struct RegisterArguments {
    /// The subject. Serialisers use TOPIC-value and TOPIC-key by default.
    subject: SubjectName,
    /// The schema file in UTF-8 or UTF-16, or - for standard input.
    file: PathBuf,
    #[command(flatten)]
    options: FileOptions,
    /// Store the normalised text, so that another notation of the same schema is no new version.
    #[arg(long)]
    normalize: bool,
}

/// Arguments of `trimaran schema check`.
#[derive(Debug, Args)]
pub(crate) struct CheckArguments {
    /// The subject, whose compatibility level applies.
    subject: SubjectName,
    /// The schema file in UTF-8 or UTF-16, or - for standard input.
    file: PathBuf,
    #[command(flatten)]
    options: FileOptions,
    /// Check only against this version. Default: the versions that the level requires.
    #[arg(long, value_name = "VERSION")]
    against: Option<VersionSelector>,
}

impl RegisterArguments {
    pub(super) async fn run(&self, registry: Registry<'_>, printer: &mut Printer) -> Result {
        let (subject, body) = (self.subject.as_str(), self.options.read(&self.file)?);
        let (path, query) = (versions_path(subject)?, [flag("normalize", self.normalize)]);
        let request = registry.send(Method::POST, &path, &query, Some(&body));
        let registered: SchemaData = request.await?;
        printer.result(&registered, |registered| {
            let (version, id) = (registered.version.unwrap_or_default(), registered.id);
            format!("the schema is version {version} of subject '{subject}', with id {id}")
        })
    }
}

impl CheckArguments {
    pub(super) async fn run(&self, registry: Registry<'_>, printer: &mut Printer) -> Result {
        let (subject, body) = (self.subject.as_str(), self.options.read(&self.file)?);
        let version = self.against.map(|it| it.to_string()).unwrap_or_default();
        let path = format!("compatibility/{}/{version}", versions_path(subject)?);
        let query = [flag("verbose", true)];
        let request = registry.send(Method::POST, &path, &query, Some(&body));
        let result: CompatibilityData = request.await?;
        let printed = printer.result(&result, |result| format_check(subject, result));
        // A closed output must not turn an incompatibility into exit code 0.
        if result.is_compatible {
            printed
        } else {
            Err(Failure::verdict(1))
        }
    }
}

fn format_check(subject: &str, result: &CompatibilityData) -> String {
    if result.is_compatible {
        return format!("the schema is compatible with subject '{subject}'");
    }
    let mut text = format!("the schema is NOT compatible with subject '{subject}':");
    for message in result.messages.iter().flatten() {
        text.push_str("\n  ");
        text.push_str(&printable(message));
    }
    text
}
