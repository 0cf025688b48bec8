//! [`subtree`]: selects a part of a JSON tree by its path.

use serde_json::Value;

/// Returns the value at `path`, which consists of object keys and array indexes separated by
/// slashes.
///
/// # Errors
/// Returns a message that names the missing key and the path that led to it.
pub fn subtree(mut tree: Value, path: &str) -> Result<Value, String> {
    let mut visited_path = String::new();
    for name in path.split('/').filter(|name| !name.is_empty()) {
        let child = match &mut tree {
            Value::Object(map) => map.remove(name),
            Value::Array(items) => name
                .parse()
                .ok()
                .and_then(|index: usize| items.get(index).cloned()),
            _ => None,
        };
        tree = child.ok_or_else(|| format!("no '{name}' in the metadata at '/{visited_path}'"))?;
        visited_path.push_str(name);
        visited_path.push('/');
    }
    Ok(tree)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn subtree_follows_object_keys_and_array_indexes() {
        let tree = json!({ "topics": { "t": [{ "leader": 7 }] } });
        assert_eq!(subtree(tree.clone(), "").unwrap(), tree);
        assert_eq!(subtree(tree.clone(), "/topics/t/0/leader/").unwrap(), 7);
        let error = subtree(tree.clone(), "topics/x").unwrap_err();
        assert_eq!(error, "no 'x' in the metadata at '/topics/'");
        assert!(subtree(tree, "topics/t/1").is_err());
    }
}
