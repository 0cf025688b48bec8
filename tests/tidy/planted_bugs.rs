//! Checks that the patches of `make sim-bugs` still apply, and that each has the expected form.

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use super::workspace::{has_git_clone, root};

const BUGS_MIN: usize = 15;

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).expect("the patch should be readable")
}

/// Returns the name and the patch of each bug, in the order of the names.
fn bugs() -> Vec<(String, String)> {
    let entries = std::fs::read_dir(root().join("tests/simulation/bugs"));
    let mut bugs = Vec::new();
    for entry in entries.expect("the directory of bugs should be readable") {
        let path = entry.expect("the entry should be readable").path();
        let name = path.file_stem().expect("a patch should have a name");
        bugs.push((name.to_string_lossy().into_owned(), read(&path)));
    }
    assert!(bugs.len() >= BUGS_MIN, "only {} bugs exist", bugs.len());
    bugs.sort();
    bugs
}

/// Returns git's errors if `patches` do not apply in sequence. It changes no file.
fn apply_errors(patches: &str) -> Option<String> {
    let mut git = Command::new("git")
        .args(["apply", "--check"])
        .current_dir(root())
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("git should be installed");
    let mut input = git.stdin.take().expect("the input is a pipe");
    let written = input.write_all(patches.as_bytes());
    written.expect("git should read the patches");
    drop(input);
    let output = git.wait_with_output().expect("git should exit");
    (!output.status.success()).then(|| String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn planted_bugs_apply_together() {
    if !has_git_clone() {
        return;
    }
    let mut patches = read(&root().join("tests/simulation/select-bug.patch"));
    assert_eq!(apply_errors(&patches), None, "update select-bug.patch");
    for (name, patch) in bugs() {
        patches.push_str(&patch);
        assert_eq!(apply_errors(&patches), None, "update {name}.patch");
    }
}

#[test]
fn planted_bugs_have_options_and_are_guarded_by_their_names() {
    for (name, patch) in bugs() {
        assert!(patch.contains("\nOptions: --"), "{name} has no options");
        let guards = patch.matches(&format!("is_planted(\"{name}\")")).count();
        assert!(
            guards > 0 && guards == patch.matches("is_planted(").count(),
            "{name}.patch must call is_planted, and only with its own name"
        );
    }
}
