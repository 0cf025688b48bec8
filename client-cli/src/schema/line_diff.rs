//! Compares two texts line by line, and formats the result as a unified diff.

use std::time::{Duration, Instant};

use serde::Serialize;
use similar::{Algorithm, ChangeTag, capture_diff_slices_deadline};

use crate::output::printable;

/// The number of unchanged lines that are shown on each side of a change.
const CONTEXT_LINES: usize = 3;
/// The time after which the comparison reports the remaining lines as replaced.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(2);

/// What happened to a line between the old and the new text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Change {
    Unchanged,
    Removed,
    Added,
}

/// A line of either text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) struct DiffLine<'a> {
    pub(super) change: Change,
    text: &'a str,
}

/// Returns the lines of both texts in order, with the lines that they share only once.
pub(super) fn compare<'a>(old: &'a str, new: &'a str) -> Vec<DiffLine<'a>> {
    let old: Vec<&str> = old.lines().collect();
    let new: Vec<&str> = new.lines().collect();
    let deadline = Instant::now() + COMPARISON_TIMEOUT;
    let mut lines = Vec::new();
    for operation in capture_diff_slices_deadline(Algorithm::Myers, &old, &new, Some(deadline)) {
        for line in operation.iter_changes(&old, &new) {
            let change = match line.tag() {
                ChangeTag::Equal => Change::Unchanged,
                ChangeTag::Delete => Change::Removed,
                ChangeTag::Insert => Change::Added,
            };
            let text = line.value();
            lines.push(DiffLine { change, text });
        }
    }
    lines
}

/// Formats the changed lines and their context as the hunks of a unified diff.
pub(super) fn format_hunks(lines: &[DiffLine<'_>]) -> String {
    let is_shown = |index: usize| {
        let end = lines.len().min(index + CONTEXT_LINES + 1);
        let nearby = &lines[index.saturating_sub(CONTEXT_LINES)..end];
        nearby.iter().any(|line| line.change != Change::Unchanged)
    };
    let (mut output, mut start, mut old_line, mut new_line) = (Vec::new(), 0, 1, 1);
    while start < lines.len() {
        let is_hunk = is_shown(start);
        let end = (start..lines.len()).find(|index| is_shown(*index) != is_hunk);
        let run = &lines[start..end.unwrap_or(lines.len())];
        let count_except = |change| run.iter().filter(|line| line.change != change).count();
        let (old_count, new_count) = (count_except(Change::Added), count_except(Change::Removed));
        if is_hunk {
            let header = format!("@@ -{old_line},{old_count} +{new_line},{new_count} @@");
            output.push(header);
            output.extend(run.iter().map(format_line));
        }
        start += run.len();
        old_line += old_count;
        new_line += new_count;
    }
    output.join("\n")
}

fn format_line(line: &DiffLine<'_>) -> String {
    let sign = match line.change {
        Change::Unchanged => ' ',
        Change::Removed => '-',
        Change::Added => '+',
    };
    format!("{sign}{}", printable(line.text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distant_changes_are_separate_hunks() {
        let (old, new) = ("a b c d e f g h i j k", "a B c d e f g h i j k l");
        let (old, new) = (old.replace(' ', "\n"), new.replace(' ', "\n"));
        assert_eq!(
            format_hunks(&compare(&old, &new)),
            "@@ -1,5 +1,5 @@\n a\n-b\n+B\n c\n d\n e\n@@ -9,3 +9,4 @@\n i\n j\n k\n+l"
        );
        assert_eq!(format_hunks(&compare(&old, &old)), "");
    }

    #[test]
    fn lines_reproduce_both_texts() {
        for count in [0_usize, 7, 500] {
            let text = |step: usize| {
                let lines: Vec<String> = (0..count).map(|it| (it * step).to_string()).collect();
                lines.join("\n")
            };
            let (old, new) = (text(2), text(3));
            let lines = compare(&old, &new);
            for (omitted, expected) in [(Change::Added, &old), (Change::Removed, &new)] {
                let kept = lines.iter().filter(|line| line.change != omitted);
                assert!(kept.map(|line| line.text).eq(expected.lines()));
            }
        }
    }
}
