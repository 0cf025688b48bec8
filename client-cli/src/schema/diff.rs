//! `trimaran schema diff`: compares canonical texts, so that formatting makes no difference.

use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;
use trimaran_api::rest::schemas::SchemaData;
use trimaran_schemas::Equivalence;
use trimaran_types::schemas::{ContextName, SchemaType, SubjectName};

use super::file::FileOptions;
use super::line_diff::{Change, DiffLine, compare, format_hunks};
use super::selector::{format_reference, referenced_version};
use super::show::readable_text;
use super::{Registry, VersionSelector};
use crate::failure::{Failure, Result};
use crate::output::Printer;

/// Arguments of `trimaran schema diff`.
#[derive(Debug, Args)]
pub(crate) struct DiffArguments {
    /// The subject.
    subject: SubjectName,
    /// The old version. Default: the one before the latest, or with --file the latest.
    old: Option<VersionSelector>,
    /// The new version. Default: the latest.
    #[arg(conflicts_with = "file")]
    new: Option<VersionSelector>,
    /// Use this schema file as the new version. Without --reference, it has the old version's
    /// references.
    #[arg(short, long)]
    file: Option<PathBuf>,
    #[command(flatten)]
    options: FileOptions,
}

#[derive(Debug, Serialize)]
struct SchemaDiff<'a> {
    subject: &'a str,
    old_version: Option<i32>,
    /// `None` for a file.
    new_version: Option<i32>,
    is_equal: bool,
    lines: Vec<DiffLine<'a>>,
}

impl DiffArguments {
    pub(super) async fn run(&self, registry: Registry<'_>, printer: &mut Printer) -> Result {
        let subject = self.subject.as_str();
        let selector = match (self.old, &self.file) {
            (Some(selector), _) => selector,
            (None, Some(_)) => VersionSelector::Latest,
            (None, None) => previous_version(registry, subject).await?,
        };
        let old: SchemaData = registry.version(subject, selector, true).await?;
        let new: SchemaData = match &self.file {
            Some(path) => self.read_file(registry, path, &old).await?,
            None => {
                let selector = self.new.unwrap_or(VersionSelector::Latest);
                registry.version(subject, selector, true).await?
            }
        };
        let (old_text, new_text) = (compared_text(&old), compared_text(&new));
        let lines = compare(&old_text, &new_text);
        let diff = SchemaDiff {
            subject,
            old_version: old.version,
            new_version: new.version,
            is_equal: lines.iter().all(|line| line.change == Change::Unchanged),
            lines,
        };
        printer.result(&diff, |diff| self.format(diff))
    }

    /// Returns the file as the registry would store it.
    async fn read_file(
        &self,
        registry: Registry<'_>,
        path: &Path,
        old: &SchemaData,
    ) -> Result<SchemaData> {
        let body = self.options.read(path)?;
        let schema_type = body.schema_type.unwrap_or_default();
        let mut references = body.references.unwrap_or_default();
        let (context, _) = ContextName::split(old.subject.as_deref().unwrap_or_default());
        for reference in &mut references {
            let selector = referenced_version(reference);
            let data: SchemaData = registry
                .version(&context.qualify(&reference.subject), selector, true)
                .await?;
            reference.version = data.version.unwrap_or(reference.version);
        }
        if references.is_empty() && schema_type == old.schema_type {
            references.clone_from(&old.references);
        }
        let data = SchemaData {
            schema_type,
            schema: body.schema,
            references: references.clone(),
            ..old.clone()
        };
        let schema = registry.parse(&data).await?;
        // A Protobuf schema may have been stored in another notation.
        let is_same = schema_type == SchemaType::Protobuf
            && schema.equivalence(&registry.parse(old).await?) != Equivalence::Different;
        let schema = if is_same {
            &old.schema
        } else {
            schema.canonical_text()
        }
        .to_owned();
        Ok(SchemaData {
            version: None,
            schema_type,
            references,
            schema,
            ..old.clone()
        })
    }

    fn format(&self, diff: &SchemaDiff<'_>) -> String {
        let label = |version: Option<i32>| match (version, &self.file) {
            (None, Some(path)) => path.display().to_string(),
            (version, _) => format!("{}:{}", diff.subject, version.unwrap_or_default()),
        };
        let (old, new) = (label(diff.old_version), label(diff.new_version));
        if diff.is_equal {
            return format!("{old} and {new} are equal");
        }
        format!("--- {old}\n+++ {new}\n{}", format_hunks(&diff.lines))
    }
}

/// Returns the live version before the latest one.
async fn previous_version(registry: Registry<'_>, subject: &str) -> Result<VersionSelector> {
    match registry.versions(subject, false).await?.as_slice() {
        [.., previous, _] => Ok(VersionSelector::Number(*previous)),
        _ => Err(
            Failure::failed(format!("subject '{subject}' has only one version"))
                .try_next(format!("trimaran schema diff {subject} --file FILE")),
        ),
    }
}

/// Returns the schema's text, followed by a line for each other part of its identity.
fn compared_text(data: &SchemaData) -> String {
    let mut lines = vec![readable_text(data.schema_type, &data.schema)];
    lines.push(format!("type: {}", data.schema_type));
    let references = data.references.iter().map(format_reference);
    lines.extend(references.map(|it| format!("reference: {it}")));
    lines.extend(data.metadata.iter().map(|it| format!("metadata: {it}")));
    lines.extend(data.rule_set.iter().map(|it| format!("ruleSet: {it}")));
    lines.join("\n")
}
