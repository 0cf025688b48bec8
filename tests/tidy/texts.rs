//! Checks the headers, lengths and names of source files, and looks for banned words.

use std::path::Path;

use super::sources::sources;

/// Maximum lines in a source file. Test-only files have a higher limit.
const FILE_LINES_MAX: usize = 800;
const TEST_FILE_LINES_MAX: usize = 1000;

/// Catch-all names that files and directories must not have.
const VAGUE_NAMES: &[&str] = &[
    "utils", "util", "common", "helpers", "helper", "impls", "misc",
];

/// Banned text and the reason for each ban. The text is split so that this file passes the check.
const BANNED: &[(&str, &str)] = &[
    (concat!("to", "do!("), "nothing unfinished is committed"),
    (
        concat!("unimplem", "ented!("),
        "nothing unfinished is committed",
    ),
    (concat!("db", "g!("), "for local debugging only"),
    (
        concat!("#[al", "low("),
        "use #[expect(.., reason)], which warns once it is no longer needed",
    ),
    (
        concat!("#![al", "low("),
        "use #[expect(.., reason)], which warns once it is no longer needed",
    ),
    (concat!("FIX", "ME"), "open an issue"),
    (concat!("TO", "DO"), "open an issue"),
];

#[test]
fn every_file_starts_with_a_module_comment() {
    let missing: Vec<_> = sources()
        .into_iter()
        .filter(|source| !source.text.starts_with("//! "))
        .map(|source| source.path)
        .collect();
    assert!(
        missing.is_empty(),
        "files that do not open with //!: {missing:#?}"
    );
}

#[test]
fn no_file_is_too_long() {
    let long: Vec<_> = sources()
        .into_iter()
        .map(|source| (source.text.lines().count(), source.path))
        .filter(|(lines, path)| {
            let is_longer_for_tests = is_for_tests(path) && *lines <= TEST_FILE_LINES_MAX;
            *lines > FILE_LINES_MAX && !is_longer_for_tests
        })
        .collect();
    assert!(
        long.is_empty(),
        "files of more than {FILE_LINES_MAX} lines, for tests {TEST_FILE_LINES_MAX}: {long:#?}"
    );
}

/// Returns whether a file holds only tests or their support code.
pub(crate) fn is_for_tests(path: &Path) -> bool {
    path.iter().any(|part| {
        let part = part.to_string_lossy();
        part == "tests" || part == "sim-disk" || part.trim_end_matches(".rs").ends_with("_test")
    })
}

#[test]
fn no_file_has_a_vague_name() {
    let is_vague = |name: &std::ffi::OsStr| {
        let name = name.to_string_lossy();
        VAGUE_NAMES.contains(&name.trim_end_matches(".rs"))
    };
    let vague: Vec<_> = sources()
        .into_iter()
        .map(|source| source.path)
        .filter(|path| path.iter().any(is_vague))
        .collect();
    assert!(vague.is_empty(), "vague file names: {vague:#?}");
}

#[test]
fn no_banned_word_is_used() {
    let mut violations = Vec::new();
    for source in sources() {
        for (number, line) in source.text.lines().enumerate() {
            for (word, why) in BANNED.iter().filter(|(word, _)| line.contains(word)) {
                violations.push(format!(
                    "{}:{}: {word} ({why})",
                    source.path.display(),
                    number + 1
                ));
            }
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}
