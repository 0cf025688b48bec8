//! Checks that the pages, headings, files, make targets and messages that the docs mention exist.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::sources::sources;
use super::workspace::root;

/// A page and its text.
struct Page {
    path: PathBuf,
    text: String,
}

fn pages() -> Vec<Page> {
    let mut pages = Vec::new();
    for dir in [
        "",
        "deploy",
        "examples",
        "examples/database-to-topic",
        "examples/topic-to-iceberg",
        "tests",
        "docs",
        "docs/start",
        "docs/build",
        "docs/operate",
        "docs/reference",
        "docs/internals",
        "docs/adr",
    ] {
        for entry in
            std::fs::read_dir(root().join(dir)).expect("the docs directory should be readable")
        {
            let path = entry
                .expect("the directory entry should be readable")
                .path();
            if path.extension().is_some_and(|extension| extension == "md") {
                let text =
                    std::fs::read_to_string(&path).expect("the page should be readable UTF-8");
                pages.push(Page { path, text });
            }
        }
    }
    assert!(pages.len() > 20, "only {} pages were found", pages.len());
    pages
}

fn page(name: &str) -> String {
    std::fs::read_to_string(root().join(name)).expect("the file should be readable")
}

/// Returns the inline code spans of `text`, skipping fenced code blocks.
fn code_spans(text: &str) -> impl Iterator<Item = &str> {
    let outside = text.split("```").step_by(2);
    outside.flat_map(|prose| prose.split('`').skip(1).step_by(2))
}

/// Returns the link anchors that GitHub generates for a page's headings.
fn anchors(text: &str) -> BTreeSet<String> {
    let headings = text.lines().filter(|line| line.starts_with('#'));
    headings
        .map(|heading| {
            let heading = heading.trim_start_matches('#').trim().to_lowercase();
            let letters = heading.chars().filter_map(|letter| match letter {
                ' ' => Some('-'),
                '-' | '_' => Some(letter),
                _ => letter.is_alphanumeric().then_some(letter),
            });
            letters.collect()
        })
        .collect()
}

#[test]
fn every_folder_of_tests_has_a_row_in_its_readme() {
    let readme = page("tests/README.md");
    for entry in std::fs::read_dir(root().join("tests")).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        let rows = [format!("\n| `{name}` |"), format!("\n| [`{name}`](")];
        let is_listed = rows.iter().any(|row| readme.contains(row));
        assert!(
            is_listed || name.starts_with('.') || !entry.path().is_dir(),
            "tests/{name} has no row"
        );
    }
}

#[test]
fn documentation_links_resolve() {
    let mut broken = Vec::new();
    for page in pages() {
        // A block of code has no links.
        let prose = page.text.split("```").step_by(2);
        let targets = prose.flat_map(|text| text.split("](").skip(1));
        let targets = targets.filter_map(|rest| rest.split_once(')'));
        for (target, _) in targets.filter(|(target, _)| !target.starts_with("http")) {
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let path = if file.is_empty() {
                page.path.clone()
            } else {
                page.path.parent().unwrap_or(Path::new("")).join(file)
            };
            let exists = path.exists()
                && (anchor.is_empty()
                    || std::fs::read_to_string(&path)
                        .is_ok_and(|text| anchors(&text).contains(anchor)));
            if !exists {
                broken.push(format!("{}: {target}", page.path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn every_page_is_in_an_index() {
    let indexes = page("docs/README.md") + &page("docs/adr/README.md");
    for Page { path, .. } in pages()
        .iter()
        .filter(|it| it.path.starts_with(root().join("docs")))
    {
        let name = path.file_name().unwrap().to_string_lossy();
        assert!(
            indexes.contains(&format!("{name})")),
            "no index lists {name}"
        );
    }
}

#[test]
fn documented_source_files_exist() {
    let mut missing = Vec::new();
    for page in pages() {
        let files = code_spans(&page.text)
            .filter(|span| span.contains("/src/") || span.starts_with("tests/"))
            .filter(|span| !span.contains([' ', '*', '<', '…']));
        for file in files.filter(|file| !root().join(file).exists()) {
            missing.push(format!("{}: {file}", page.path.display()));
        }
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}

#[test]
fn documented_make_targets_exist() {
    let makefile = page("Makefile");
    let mut missing = Vec::new();
    for page in pages() {
        for line in code_spans(&page.text).chain(page.text.lines()) {
            let target = line
                .strip_prefix("make ")
                .and_then(|rest| rest.split(' ').next());
            let exists = |target: &str| makefile.contains(&format!("\n{target}:"));
            if target.is_some_and(|target| !exists(target)) {
                missing.push(format!("{}: {line}", page.path.display()));
            }
        }
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}

/// Operators search the guide for the messages that they see, so the quotes must be current.
#[test]
fn messages_quoted_in_the_guide_exist_in_the_source() {
    let guide = page("docs/operate/troubleshooting.md");
    let (_, rest) = guide
        .split_once("## What to do when")
        .expect("the guide has this table");
    let (table, _) = rest.split_once("\n## ").expect("another section follows");
    let symptoms = table.lines().filter_map(|row| row.split(" | ").next());
    let messages: Vec<&str> = symptoms
        .flat_map(|cell| cell.split('"').skip(1).step_by(2))
        .collect();
    assert!(!messages.is_empty(), "the table quotes no message");
    let sources: Vec<String> = sources()
        .into_iter()
        .map(|it| join_continued_lines(&it.text))
        .collect();
    let missing: Vec<_> = messages
        .into_iter()
        .filter(|message| {
            // An `N` in the guide stands for a format placeholder in the source.
            let parts: Vec<&str> = message.split(" N").collect();
            !sources
                .iter()
                .any(|text| parts.iter().all(|part| text.contains(part)))
        })
        .collect();
    assert!(missing.is_empty(), "no source file contains {missing:?}");
}

/// A controller that cannot open its log needs an operator's decision, so the guide must explain
/// each error.
#[test]
fn metadata_log_open_errors_are_documented() {
    let source = join_continued_lines(&page("raft-store/src/open_error.rs"));
    let texts = source.split("\"the metadata log ").skip(1);
    let errors: BTreeSet<&str> = texts.filter_map(|text| text.split(':').next()).collect();
    assert!(errors.len() > 1, "only {errors:?} were found");
    let guide = page("docs/operate/troubleshooting.md");
    let is_explained = |error: &str| guide.contains(&format!("\"the metadata log {error}\""));
    let unexplained: Vec<_> = errors.into_iter().filter(|it| !is_explained(it)).collect();
    assert!(unexplained.is_empty(), "the guide omits {unexplained:?}");
}

/// Joins string literals that are continued with a trailing backslash.
fn join_continued_lines(text: &str) -> String {
    let mut parts = text.split("\\\n");
    let mut joined = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        joined.push_str(part.trim_start());
    }
    joined
}
