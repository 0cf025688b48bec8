//! [`Report`]: a result that consists of paragraphs, tables and lists.

use super::{grouped, printable, table};

/// Paragraphs of text, which are separated by empty lines.
#[derive(Default)]
pub(crate) struct Report(Vec<String>);

impl Report {
    pub(crate) fn paragraph(&mut self, text: impl Into<String>) {
        self.0.push(text.into());
    }

    /// Adds a table, unless it has no rows.
    pub(crate) fn table(&mut self, header: &[&str], rows: Vec<Vec<String>>) {
        if !rows.is_empty() {
            self.0.push(table(header, rows));
        }
    }

    /// Adds indented lines under a title, unless there are none. They may hold untrusted text.
    pub(crate) fn section(&mut self, title: &str, lines: &[String]) {
        if !lines.is_empty() {
            let lines: Vec<_> = lines.iter().map(|it| printable(it)).collect();
            self.0.push(format!("{title}:\n  {}", lines.join("\n  ")));
        }
    }

    pub(crate) fn finish(self) -> String {
        self.0.join("\n\n")
    }
}

/// Formats a count with a singular or plural noun.
pub(crate) fn counted(value: u64, noun: &str) -> String {
    let suffix = if value == 1 { "" } else { "s" };
    format!("{} {noun}{suffix}", grouped(value as usize))
}
