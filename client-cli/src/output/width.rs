//! Fits text to the terminal. Output to a pipe or a file keeps its long lines, so that `grep` and `awk` can process it.

use terminal_size::{Width, terminal_size_of};

/// Returns the number of columns, if standard output is a terminal.
pub(crate) fn terminal_width() -> Option<usize> {
    let (Width(columns), _) = terminal_size_of(std::io::stdout()).filter(|_| !cfg!(test))?;
    Some(columns.into())
}

/// Breaks `text` at spaces into lines of at most `width` characters. A longer word gets a line of its own.
pub(crate) fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.chars().count() + 1 + word.chars().count() <= width => {
                line.push(' ');
                line.push_str(word);
            }
            _ if word.is_empty() => {}
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

/// Wraps `text`, which starts at the column `indent`, and indents its further lines to that column.
pub(crate) fn hang(text: &str, indent: usize, width: usize) -> String {
    wrap(text, width.saturating_sub(indent)).join(&format!("\n{:indent$}", ""))
}

/// Wraps a paragraph if standard output is a terminal, and indents its further lines.
pub(crate) fn fit(text: &str, indent: usize) -> String {
    terminal_width().map_or_else(|| text.to_owned(), |width| hang(text, indent, width))
}
