//! `trimaran metadata diff`: lists the paths at which two metadata trees differ.

use serde::Serialize;
use serde_json::Value;

use super::tree_text::summarise;

/// A difference at one path.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Difference {
    /// The slash-separated path in the tree.
    path: String,
    /// The old value, or `None` if the path was added.
    from: Option<Value>,
    /// The new value, or `None` if the path was removed.
    to: Option<Value>,
}

/// Returns the differences between two trees, in tree order.
pub(super) fn between(old: &Value, new: &Value) -> Vec<Difference> {
    let mut differences = Vec::new();
    compare(old, new, "", &mut differences);
    differences
}

fn compare(old: &Value, new: &Value, path: &str, differences: &mut Vec<Difference>) {
    if old == new {
        return;
    }
    let child_path = |name: &str| match path {
        "" => name.to_owned(),
        path => format!("{path}/{name}"),
    };
    let is_list = |value: &Value| {
        let items = value.as_array();
        items.is_some_and(|items| items.iter().all(Value::is_object))
    };
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            let mut names: Vec<&String> = old.keys().chain(new.keys()).collect();
            names.sort();
            names.dedup();
            for name in names {
                compare_optional(old.get(name), new.get(name), child_path(name), differences);
            }
        }
        (Value::Array(old_items), Value::Array(new_items)) if is_list(old) && is_list(new) => {
            for index in 0..old_items.len().max(new_items.len()) {
                let path = child_path(&index.to_string());
                compare_optional(
                    old_items.get(index),
                    new_items.get(index),
                    path,
                    differences,
                );
            }
        }
        _ => differences.push(Difference {
            path: path.to_owned(),
            from: Some(old.clone()),
            to: Some(new.clone()),
        }),
    }
}

fn compare_optional(
    old: Option<&Value>,
    new: Option<&Value>,
    path: String,
    differences: &mut Vec<Difference>,
) {
    match (old, new) {
        (Some(old), Some(new)) => compare(old, new, &path, differences),
        (from, to) => differences.push(Difference {
            path,
            from: from.cloned(),
            to: to.cloned(),
        }),
    }
}

/// Formats one line per difference: `+` for added, `-` for removed and `~` for changed.
pub(super) fn format_differences(differences: &[Difference]) -> String {
    if differences.is_empty() {
        return "nothing differs".to_owned();
    }
    let line = |difference: &Difference| match (&difference.from, &difference.to) {
        (None, to) => format!(
            "+ {}: {}",
            difference.path,
            to.as_ref().map_or_else(String::new, summarise)
        ),
        (Some(from), None) => format!("- {}: {}", difference.path, summarise(from)),
        (Some(from), Some(to)) => format!(
            "~ {}: {} → {}",
            difference.path,
            summarise(from),
            summarise(to)
        ),
    };
    differences.iter().map(line).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn diff_shows_old_and_new_value_of_each_path() {
        let old =
            json!({ "t": { "partitions": [{ "isr": [1, 2], "leader": 1 }] }, "gone": { "a": 1 } });
        let new = json!({
            "t": { "partitions": [{ "isr": [2], "leader": 1 }, { "isr": [3], "leader": 3 }] },
        });
        assert_eq!(
            format_differences(&between(&old, &new)),
            "- gone: 1 entry\n~ t/partitions/0/isr: 1,2 → 2\n+ t/partitions/1: 2 entries"
        );
        assert_eq!(format_differences(&between(&old, &old)), "nothing differs");
    }
}
