//! Checks that each layer of `commit-log` depends only on itself and lower layers.

use std::path::Path;

use super::sources::{Source, sources};

/// The layers' directories, lowest first. `dir` is below `log` because a log directory uses
/// segments but not logs.
const LAYERS: &[&str] = &["disk", "segment", "dir", "log"];

#[test]
fn commit_log_layers_never_depend_on_higher_layers() {
    let mut violations = Vec::new();
    let mut seen = [false; LAYERS.len()];
    for source in sources() {
        let Ok(path) = source.path.strip_prefix("crates/commit-log/src") else {
            continue;
        };
        if path == Path::new("lib.rs") {
            continue;
        }
        let folder = path.parent().and_then(|folder| folder.iter().next());
        match LAYERS
            .iter()
            .position(|layer| Some((*layer).as_ref()) == folder)
        {
            Some(layer) => {
                seen[layer] = true;
                violations.extend(upward_references(&source, layer));
            }
            None => violations.push(format!("{} is in no layer", source.path.display())),
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
    assert_eq!(seen, [true; LAYERS.len()]);
}

/// Returns the lines that refer to a layer above `own`, or that leave the layer through `super`.
fn upward_references(source: &Source, own: usize) -> Vec<String> {
    let is_layer_root = source.path.iter().count() == 5 && source.path.ends_with("mod.rs");
    let goes_up = |line: &str| {
        let mut named = line.split("crate::").skip(1).map(|rest| {
            let end = rest.find(|letter: char| !letter.is_alphanumeric() && letter != '_');
            &rest[..end.unwrap_or(rest.len())]
        });
        named.any(|name| !LAYERS[..=own].contains(&name))
            || line.contains("super::super")
            || (is_layer_root && line.contains("super::"))
    };
    let lines = source.text.lines().enumerate();
    lines
        .filter(|(_, line)| !line.trim_start().starts_with("//") && goes_up(line))
        .map(|(number, line)| format!("{}:{}: {line}", source.path.display(), number + 1))
        .collect()
}
