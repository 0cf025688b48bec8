//! What the docs name is there: pages, headings, files, targets of make, messages.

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
    for folder in ["", "deploy", "docs", "docs/adr"] {
        for entry in std::fs::read_dir(root().join(folder)).expect("a folder of pages") {
            let path = entry.expect("an entry of a folder").path();
            if path.extension().is_some_and(|extension| extension == "md") {
                let text = std::fs::read_to_string(&path).expect("a page is text");
                pages.push(Page { path, text });
            }
        }
    }
    assert!(pages.len() > 20, "only {} pages were found", pages.len());
    pages
}

fn page(name: &str) -> String {
    std::fs::read_to_string(root().join(name)).expect("a page is there")
}

/// The code spans of a text, without its blocks of code.
fn code_spans(text: &str) -> impl Iterator<Item = &str> {
    let outside = text.split("```").step_by(2);
    outside.flat_map(|prose| prose.split('`').skip(1).step_by(2))
}

/// How GitHub names the headings of a page in links.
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
fn every_link_leads_somewhere() {
    let mut broken = Vec::new();
    for page in pages() {
        let targets = page.text.split("](").skip(1);
        let targets = targets.filter_map(|rest| rest.split_once(')'));
        for (target, _) in targets.filter(|(target, _)| !target.starts_with("http")) {
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let path = if file.is_empty() {
                page.path.clone()
            } else {
                page.path.parent().unwrap_or(Path::new("")).join(file)
            };
            let is_there = path.exists()
                && (anchor.is_empty()
                    || std::fs::read_to_string(&path)
                        .is_ok_and(|text| anchors(&text).contains(anchor)));
            if !is_there {
                broken.push(format!("{}: {target}", page.path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn every_source_file_that_a_page_names_is_there() {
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
fn every_target_of_make_that_a_page_names_is_there() {
    let makefile = page("Makefile");
    let mut missing = Vec::new();
    for page in pages() {
        for line in code_spans(&page.text).chain(page.text.lines()) {
            let target = line
                .strip_prefix("make ")
                .and_then(|rest| rest.split(' ').next());
            let is_there = |target: &str| makefile.contains(&format!("\n{target}:"));
            if target.is_some_and(|target| !is_there(target)) {
                missing.push(format!("{}: {line}", page.path.display()));
            }
        }
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}

/// An operator searches the guide for what the screen says.
#[test]
fn every_message_that_the_guide_explains_can_be_met() {
    let guide = page("docs/operations.md");
    let (_, rest) = guide
        .split_once("## What to do when")
        .expect("the guide has this table");
    let (table, _) = rest.split_once("\n## ").expect("more comes behind it");
    let seen = table.lines().filter_map(|row| row.split(" | ").next());
    let messages: Vec<&str> = seen
        .flat_map(|cell| cell.split('"').skip(1).step_by(2))
        .collect();
    assert!(!messages.is_empty(), "the table quotes no message");
    let sources: Vec<String> = sources().into_iter().map(|it| one_line(&it.text)).collect();
    let gone: Vec<_> = messages
        .into_iter()
        .filter(|message| {
            // What is filled in stands as `{…}` in the source.
            let parts: Vec<&str> = message.split(" N").collect();
            !sources
                .iter()
                .any(|text| parts.iter().all(|part| text.contains(part)))
        })
        .collect();
    assert!(gone.is_empty(), "no program says {gone:?}");
}

/// Only a person can decide what becomes of a controller that refuses its log.
#[test]
fn every_refusal_of_a_metadata_log_is_explained() {
    let source = one_line(&page("raft-store/src/open_error.rs"));
    let texts = source.split("\"the metadata log ").skip(1);
    let refusals: BTreeSet<&str> = texts.filter_map(|text| text.split(':').next()).collect();
    assert!(refusals.len() > 1, "only {refusals:?} were found");
    let guide = page("docs/operations.md");
    let is_explained = |refusal: &str| guide.contains(&format!("\"the metadata log {refusal}\""));
    let unexplained: Vec<_> = refusals
        .into_iter()
        .filter(|it| !is_explained(it))
        .collect();
    assert!(unexplained.is_empty(), "the guide lacks {unexplained:?}");
}

/// Texts that go on behind a `\` at a line's end, joined.
fn one_line(text: &str) -> String {
    let mut parts = text.split("\\\n");
    let mut joined = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        joined.push_str(part.trim_start());
    }
    joined
}
