//! Limits the length of functions.
//!
//! The check relies on formatted code: a function ends at the first closing brace at its own
//! indentation.

use super::sources::{Source, sources};

/// Maximum lines in a function body, excluding blank lines and comments.
const FUNCTION_LINES_MAX: usize = 70;

/// Functions exempt from the limit, as `path: name`. Only tables belong here.
const EXCEPTIONS: &[&str] = &[
    // The dependencies of all subjects.
    "broker/ops/src/subjects.rs: new",
    // These functions are tables of test cases.
    "controller/src/decide/brokers/control_state.rs: transitions_match_the_kip_631_state_table",
    "controller/src/decide/partitions/alter/alter_test.rs: each_invalid_alteration_returns_its_error",
];

/// Keywords that may precede `fn`.
const QUALIFIERS: &[&str] = &["const", "async", "unsafe", "pub"];

struct Function {
    name: String,
    lines: usize,
}

#[test]
fn no_function_is_too_long() {
    let mut long = Vec::new();
    let mut exempt = Vec::new();
    for source in sources() {
        for function in functions(&source) {
            let name = format!("{}: {}", source.path.display(), function.name);
            if function.lines <= FUNCTION_LINES_MAX {
                continue;
            }
            if EXCEPTIONS.contains(&name.as_str()) {
                exempt.push(name);
            } else {
                long.push(format!("{name} has {} lines", function.lines));
            }
        }
    }
    assert!(
        long.is_empty(),
        "longer than {FUNCTION_LINES_MAX} lines:\n{}",
        long.join("\n")
    );
    let stale: Vec<_> = EXCEPTIONS
        .iter()
        .filter(|name| !exempt.iter().any(|it| it == *name))
        .collect();
    assert!(
        stale.is_empty(),
        "no longer too long, take them off the list: {stale:?}"
    );
}

fn functions(source: &Source) -> Vec<Function> {
    let lines: Vec<&str> = source.text.lines().collect();
    let mut functions = Vec::new();
    for (start, line) in lines.iter().enumerate() {
        let Some(name) = function_name(line) else {
            continue;
        };
        let indent = line.len() - line.trim_start().len();
        let Some(body) = body(&lines[start..], indent) else {
            continue;
        };
        let counts = |line: &&&str| !line.trim().is_empty() && !line.trim().starts_with("//");
        functions.push(Function {
            name,
            lines: body.iter().filter(counts).count(),
        });
    }
    functions
}

/// Returns the name of the function declared on `line`, if any.
fn function_name(line: &str) -> Option<String> {
    let mut words = line.split_whitespace();
    let first_other = words.find(|word| {
        let plain = word.split('(').next().unwrap_or(word);
        !QUALIFIERS.contains(&plain)
    })?;
    if first_other != "fn" {
        return None;
    }
    let rest = words.next()?;
    Some(rest.split(['(', '<']).next()?.to_owned())
}

/// Returns the body of the function whose signature starts at the first of `lines`.
fn body<'a>(lines: &'a [&'a str], indent: usize) -> Option<&'a [&'a str]> {
    let opens = lines
        .iter()
        .position(|line| line.ends_with('{') || line.ends_with([';', '}']))?;
    if !lines[opens].ends_with('{') {
        return None;
    }
    let closing = format!("{}}}", " ".repeat(indent));
    let length = lines[opens + 1..]
        .iter()
        .position(|line| **line == closing)?;
    Some(&lines[opens + 1..opens + 1 + length])
}

#[test]
fn functions_are_found_and_measured() {
    let text = "impl X {\n    pub(crate) const fn one() -> u8 {\n        // why\n        1\n    }\n\n    \
                fn two(\n        a: u8,\n    ) -> u8 {\n        if a > 0 {\n            a\n        } else \
                {\n            0\n        }\n    }\n    fn three();\n    fn four() {}\n}\n";
    let source = Source {
        path: "x.rs".into(),
        text: text.to_owned(),
    };
    let measured: Vec<(String, usize)> = functions(&source)
        .into_iter()
        .map(|it| (it.name, it.lines))
        .collect();
    assert_eq!(measured, [("one".to_owned(), 1), ("two".to_owned(), 5)]);
}
