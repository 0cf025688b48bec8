//! `trimaran schema list` and `trimaran schema show`.

use clap::Args;
use trimaran_api::rest::schemas::SchemaData;
use trimaran_types::schemas::{SchemaType, SubjectName};

use super::registry::flag;
use super::selector::format_reference;
use super::{Registry, VersionSelector};
use crate::failure::Result;
use crate::output::{Printer, printable, table};

/// Arguments of `trimaran schema list`.
#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    /// List the versions of this subject.
    subject: Option<SubjectName>,
    /// Include soft-deleted versions.
    #[arg(long)]
    deleted: bool,
}

/// Arguments of `trimaran schema show`.
#[derive(Debug, Args)]
pub(crate) struct ShowArguments {
    /// The subject.
    #[arg(required_unless_present = "id", conflicts_with = "id")]
    subject: Option<SubjectName>,
    /// A version number, which may be soft-deleted, or 'latest' (the default).
    #[arg(value_name = "VERSION")]
    selector: Option<VersionSelector>,
    /// Show the schema with this id instead of a subject's version.
    #[arg(long)]
    id: Option<u32>,
    /// Print only the schema, so that the output can be saved as a schema file.
    #[arg(long)]
    raw: bool,
}

impl ListArguments {
    pub(super) async fn run(&self, registry: Registry<'_>, printer: &mut Printer) -> Result {
        let subject = self.subject.as_ref().map(SubjectName::as_str);
        let mut query = vec![
            flag("deleted", self.deleted),
            flag("latestOnly", subject.is_none()),
        ];
        query.extend(subject.map(|subject| ("subjectPrefix", subject.to_owned())));
        let mut versions = registry.search(&query).await?;
        if let Some(subject) = subject {
            versions.retain(|version| version.subject.as_deref() == Some(subject));
            if versions.is_empty() {
                // Unlike the search, this request reports an unknown subject or a missing permission.
                let latest = registry.version(subject, VersionSelector::Latest, false);
                versions.push(latest.await?);
            }
        }
        printer.result(&versions, |versions| format_versions(versions))
    }
}

impl ShowArguments {
    pub(super) async fn run(&self, registry: Registry<'_>, printer: &mut Printer) -> Result {
        let data: SchemaData = match &self.subject {
            Some(subject) => {
                let selector = self.selector.unwrap_or(VersionSelector::Latest);
                registry.version(subject.as_str(), selector, true).await?
            }
            None => {
                let path = format!("schemas/ids/{}", self.id.unwrap_or_default());
                registry.get(&path, &[]).await?
            }
        };
        printer.result(&data, |data| {
            let text = readable_text(data.schema_type, &data.schema);
            if self.raw {
                return text;
            }
            let mut lines = vec![format_versions(std::slice::from_ref(data)), String::new()];
            lines.extend(text.lines().map(printable));
            lines.join("\n")
        })
    }
}

fn format_versions(versions: &[SchemaData]) -> String {
    if versions.is_empty() {
        return "no subjects yet; try: trimaran schema register orders-value order.avsc".to_owned();
    }
    let header = ["SUBJECT", "VERSION", "ID", "TYPE", "STATUS", "REFERENCES"];
    table(&header, versions.iter().map(row).collect())
}

fn row(data: &SchemaData) -> Vec<String> {
    let status = match (data.version, data.deleted) {
        (None, _) => None,
        (Some(_), false) => Some("live".to_owned()),
        (Some(_), true) => Some("deleted".to_owned()),
    };
    let references: Vec<String> = data.references.iter().map(format_reference).collect();
    let cells = [
        data.subject.clone(),
        data.version.map(|version| version.to_string()),
        Some(data.id.to_string()),
        Some(data.schema_type.to_string()),
        status,
        (!references.is_empty()).then(|| references.join(",")),
    ];
    Vec::from(cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned())))
}

/// Returns a canonical text on several lines, without a final line break.
pub(super) fn readable_text(schema_type: SchemaType, text: &str) -> String {
    match schema_type {
        SchemaType::Protobuf => text.trim_end().to_owned(),
        SchemaType::Avro | SchemaType::Json => indent_json(text),
    }
}

/// Indents compact JSON. Unlike `serde_json`, it keeps the order of keys and the spelling of numbers.
fn indent_json(json: &str) -> String {
    let (mut text, mut depth) = (String::new(), 0_usize);
    let (mut in_string, mut is_escaped) = (false, false);
    let mut characters = json.chars().peekable();
    let break_line = |text: &mut String, depth: usize| {
        text.push('\n');
        text.push_str(&"  ".repeat(depth));
    };
    while let Some(character) = characters.next() {
        if !in_string && matches!(character, '}' | ']') {
            depth = depth.saturating_sub(1);
            break_line(&mut text, depth);
        }
        text.push(character);
        match character {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '"' => in_string = !in_string,
            _ if in_string => {}
            '{' | '[' => match characters.next_if(|next| matches!(next, '}' | ']')) {
                Some(closing) => text.push(closing),
                None => {
                    depth += 1;
                    break_line(&mut text, depth);
                }
            },
            ',' => break_line(&mut text, depth),
            ':' => text.push(' '),
            _ => {}
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indentation_keeps_strings_numbers_and_key_order() {
        let text = indent_json(r#"{"z":[1.50,{}],"a":"\"{,:]\\"}"#);
        let expected = "{\n  \"z\": [\n    1.50,\n    {}\n  ],\n  \"a\": \"\\\"{,:]\\\\\"\n}";
        assert_eq!(text, expected);
    }
}
