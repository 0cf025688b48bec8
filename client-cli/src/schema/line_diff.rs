//! Compares two texts line by line, and formats the result as a unified diff.

use serde::Serialize;

use crate::output::printable;

/// The number of unchanged lines that are shown on each side of a change.
const CONTEXT_LINES: usize = 3;
/// The size limit of the comparison table. Beyond it, the differing part is reported as replaced.
const TABLE_CELLS_MAX: usize = 16 << 20;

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
    let (old, new): (Vec<&str>, Vec<&str>) = (old.lines().collect(), new.lines().collect());
    let prefix = old.iter().zip(&new).take_while(|(a, b)| a == b).count();
    let ends = old[prefix..].iter().rev().zip(new[prefix..].iter().rev());
    let suffix = ends.take_while(|(a, b)| a == b).count();
    let (old_end, new_end) = (old.len() - suffix, new.len() - suffix);
    let mut lines = tag(Change::Unchanged, &old[..prefix]);
    lines.extend(align(&old[prefix..old_end], &new[prefix..new_end]));
    lines.extend(tag(Change::Unchanged, &old[old_end..]));
    lines
}

fn tag<'a>(change: Change, lines: &[&'a str]) -> Vec<DiffLine<'a>> {
    let lines = lines.iter().copied();
    lines.map(|text| DiffLine { change, text }).collect()
}

/// Aligns the lines along their longest common subsequence.
fn align<'a>(old: &[&'a str], new: &[&'a str]) -> Vec<DiffLine<'a>> {
    let (width, height) = (new.len() + 1, old.len() + 1);
    if width.saturating_mul(height) > TABLE_CELLS_MAX {
        return [tag(Change::Removed, old), tag(Change::Added, new)].concat();
    }
    // A cell has the length of the subsequence for the lines from its row and its column onwards.
    let mut lengths = vec![0_u32; width * height];
    for (row, old_line) in old.iter().enumerate().rev() {
        for (column, new_line) in new.iter().enumerate().rev() {
            let cell = row * width + column;
            lengths[cell] = if old_line == new_line {
                lengths[cell + width + 1] + 1
            } else {
                lengths[cell + width].max(lengths[cell + 1])
            };
        }
    }
    let (mut lines, mut row, mut column) = (Vec::new(), 0, 0);
    while row < old.len() && column < new.len() {
        let cell = row * width + column;
        let (change, text) = if old[row] == new[column] {
            (Change::Unchanged, old[row])
        } else if lengths[cell + width] >= lengths[cell + 1] {
            (Change::Removed, old[row])
        } else {
            (Change::Added, new[column])
        };
        lines.push(DiffLine { change, text });
        row += usize::from(change != Change::Added);
        column += usize::from(change != Change::Removed);
    }
    lines.extend(tag(Change::Removed, &old[row..]));
    lines.extend(tag(Change::Added, &new[column..]));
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
    fn lines_reproduce_both_texts_even_beyond_the_table_limit() {
        for count in [0_usize, 7, 5_000] {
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
