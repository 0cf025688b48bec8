//! Formats tables as aligned columns without borders, so that `grep` and `awk` can process them.

use comfy_table::{Table, presets};

use super::width::{hang, terminal_width};

/// The spaces between columns, and before the lines that continue a row.
const GAP: usize = 2;

/// Formats `rows` under `header`, with two spaces between columns and no trailing whitespace.
pub(crate) fn table(header: &[&str], rows: Vec<Vec<String>>) -> String {
    let rows = rows
        .into_iter()
        .map(|row| row.iter().map(|cell| printable(cell)).collect());
    let rows: Vec<Vec<String>> = rows.collect();
    match terminal_width() {
        Some(width) => fitted(header, &rows, width),
        None => columns(header, &rows, usize::MAX).trim_fmt(),
    }
}

/// Returns the table of the first `count` columns.
fn columns(header: &[&str], rows: &[Vec<String>], count: usize) -> Table {
    let mut table = Table::new();
    table
        .load_style(presets::NOTHING)
        .set_header(header.iter().take(count));
    for row in rows {
        table.add_row(row.iter().take(count));
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, GAP as u16));
    }
    table
}

/// Keeps the columns that fit in `width`, and continues each row with its other cells and their names.
fn fitted(header: &[&str], rows: &[Vec<String>], width: usize) -> String {
    let mut end = 0;
    let widths = columns(header, rows, usize::MAX).column_max_content_widths();
    let fitting = widths.iter().take_while(|column| {
        end += usize::from(**column) + GAP;
        end <= width + GAP
    });
    let count = fitting.count().max(1);
    let text = columns(header, rows, count).trim_fmt();
    let mut lines = text.lines().map(str::to_owned);
    let mut output = Vec::from_iter(lines.next());
    for (line, row) in lines.zip(rows) {
        output.push(line);
        let cells = header
            .iter()
            .zip(row)
            .skip(count)
            .filter(|(_, cell)| !matches!(cell.as_str(), "" | "-"));
        let cells: Vec<_> = cells
            .map(|(name, cell)| format!("{}: {cell}", name.to_lowercase()))
            .collect();
        if !cells.is_empty() {
            output.push(format!(
                "{:GAP$}{}",
                "",
                hang(&cells.join("; "), GAP, width)
            ));
        }
    }
    output.join("\n")
}

/// Replaces control characters with spaces, so that cluster data cannot move the cursor or break
/// the table.
pub(crate) fn printable(cell: &str) -> String {
    cell.chars()
        .map(|c| if c.is_control() { ' ' } else { c })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_that_do_not_fit_continue_their_row() {
        let rows = [
            ["1", "leader", "it has ended its term", "9"],
            ["22", "voter", "-", ""],
        ];
        let rows = rows.map(|row| row.map(str::to_owned).to_vec());
        let header = ["NODE", "ROLE", "WHY", "LAG"];
        let expected =
            "NODE  ROLE\n1     leader\n  why: it has ended\n  its term; lag: 9\n22    voter";
        assert_eq!(fitted(&header, &rows, 20), expected);
        assert_eq!(fitted(&header, &rows, 40), table(&header, rows.to_vec()));
    }

    #[test]
    fn columns_are_aligned_and_control_characters_replaced() {
        let rows = vec![
            vec!["1".to_owned(), "leader".to_owned()],
            vec!["22".to_owned(), "a\nb\u{1b}[31m".to_owned()],
        ];
        let text = table(&["NODE", "ROLE"], rows);
        assert_eq!(text, "NODE  ROLE\n1     leader\n22    a b [31m");
    }
}
