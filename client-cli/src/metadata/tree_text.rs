//! Formats a metadata tree as human-readable text.

use serde_json::Value;

use crate::output::table;

/// Formats the direct children of `tree` as a table, one per row.
pub(super) fn children_table(tree: &Value) -> String {
    let rows: Vec<Vec<String>> = children(tree)
        .map(|(name, value)| vec![name, summarise(value)])
        .collect();
    if rows.is_empty() {
        return summarise(tree);
    }
    table(&["NAME", "VALUE"], rows)
}

/// Formats `tree` as indented text, down to `depth` levels.
pub(super) fn indented(tree: &Value, depth: usize) -> String {
    let mut text = String::new();
    write_indented(tree, 0, depth, &mut text);
    if text.is_empty() {
        return summarise(tree);
    }
    text.truncate(text.trim_end().len());
    text
}

fn write_indented(tree: &Value, level: usize, depth: usize, text: &mut String) {
    for (name, value) in children(tree) {
        let indent = "  ".repeat(level);
        let should_expand = level + 1 < depth && children(value).next().is_some();
        if should_expand {
            text.push_str(&format!("{indent}{name}\n"));
            write_indented(value, level + 1, depth, text);
        } else {
            text.push_str(&format!("{indent}{name}: {}\n", summarise(value)));
        }
    }
}

/// Returns the named children of `tree`. An array of scalars counts as a single value and has none.
fn children(tree: &Value) -> Box<dyn Iterator<Item = (String, &Value)> + '_> {
    match tree {
        Value::Object(map) => Box::new(map.iter().map(|(name, value)| (printable(name), value))),
        Value::Array(items) if items.iter().any(|it| it.is_object() || it.is_array()) => {
            let numbered = items.iter().enumerate();
            Box::new(numbered.map(|(index, value)| (index.to_string(), value)))
        }
        _ => Box::new(std::iter::empty()),
    }
}

/// Formats a value on one line. For a value with children, returns their count.
pub(super) fn summarise(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => printable(text),
        Value::Object(map) if map.is_empty() => "-".to_owned(),
        Value::Array(items) if items.is_empty() => "-".to_owned(),
        Value::Object(_) | Value::Array(_) => match children(value).count() {
            0 => value
                .as_array()
                .into_iter()
                .flatten()
                .map(summarise)
                .collect::<Vec<_>>()
                .join(","),
            1 => "1 entry".to_owned(),
            count => format!("{count} entries"),
        },
        scalar => scalar.to_string(),
    }
}

fn printable(text: &str) -> String {
    text.chars()
        .map(|c| if c.is_control() { ' ' } else { c })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn tree_is_printed_to_the_requested_depth() {
        let tree = json!({
            "position": { "index": 7 },
            "topics": { "orders": { "partitions": [{ "isr": [1, 2], "leader": null }] } },
        });
        assert_eq!(
            children_table(&tree),
            "NAME      VALUE\nposition  1 entry\ntopics    1 entry"
        );
        assert_eq!(
            indented(&tree, 2),
            "position\n  index: 7\ntopics\n  orders: 1 entry"
        );
        let expanded = indented(&tree, 9);
        assert!(
            expanded.ends_with("        isr: 1,2\n        leader: -"),
            "{expanded}"
        );
        assert_eq!(children_table(&json!([1, 2])), "1,2");
        assert_eq!(indented(&json!("a\nb"), 3), "a b");
    }
}
