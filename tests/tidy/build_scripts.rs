//! Tests `.ci/cached-build` and `.ci/test-report` with Cargo and a small workspace.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Command, Output};
use std::time::{Duration, SystemTime};

use tempfile::TempDir;

use super::workspace::root;

const MANIFEST: &str = "[workspace]\n[package]\nname = 'program'\nedition = '2024'\n\
                        [dependencies]\nlibrary.path = 'library'\n";
const TEXT_FILE: &str = "library/src/the text";

/// A copy of a workspace whose program prints [`TEXT_FILE`].
struct Checkout {
    directory: TempDir,
    target: PathBuf,
}

impl Checkout {
    fn new(target: &TempDir, text: &str) -> Self {
        let checkout = Self {
            directory: temporary_directory(),
            target: target.path().to_owned(),
        };
        checkout.write("Cargo.toml", MANIFEST);
        checkout.write_main("library::TEXT");
        checkout.write(
            "library/Cargo.toml",
            "[package]\nname = 'library'\nedition = '2024'\n",
        );
        checkout.write(
            "library/src/lib.rs",
            r#"pub static TEXT: &str = include_str!("the text");"#,
        );
        checkout.write(TEXT_FILE, text);
        checkout
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.directory.path().join(name);
        fs::create_dir_all(path.with_file_name("")).expect("the directory should be writable");
        fs::write(path, text).expect("the file should be writable");
    }

    fn write_main(&self, printed: &str) {
        self.write(
            "src/main.rs",
            &format!(r#"fn main() {{ print!("{{}}", {printed}) }}"#),
        );
    }

    /// Runs a shell command with the scripts of `.ci` on its path.
    fn shell(&self, command: &str) -> Output {
        Command::new("bash")
            .args(["-c", &format!("PATH=$0:$PATH; {command}")])
            .arg(root().join(".ci"))
            .env("CARGO_TARGET_DIR", &self.target)
            .env("CARGO_TERM_COLOR", "never")
            .env("RUST_TEST_THREADS", "2")
            .current_dir(&self.directory)
            .output()
            .expect("bash should start")
    }

    fn cached(&self, command: &str) -> Output {
        self.shell(&format!(
            "cached-build \"$CARGO_TARGET_DIR/debug\" {command}"
        ))
    }

    /// Builds and runs the program, and checks its output and which crates were compiled.
    #[track_caller]
    fn assert_prints(&self, text: &str, compiled: &[&str]) {
        let output = self.cached("cargo run");
        let log = String::from_utf8_lossy(&output.stderr);
        assert_eq!(String::from_utf8_lossy(&output.stdout), text, "{log}");
        let lines = log
            .lines()
            .filter_map(|it| it.trim().strip_prefix("Compiling "));
        let names: Vec<_> = lines.filter_map(|it| it.split(' ').next()).collect();
        assert_eq!(names, compiled, "{log}");
    }
}

fn temporary_directory() -> TempDir {
    tempfile::tempdir().expect("the temporary directory should be writable")
}

const BOTH: &[&str] = &["library", "program"];

#[test]
fn new_clone_compiles_only_the_crates_that_differ() {
    let target = temporary_directory();
    Checkout::new(&target, "a").assert_prints("a", BOTH);
    Checkout::new(&target, "a").assert_prints("a", &[]);
    let changed = Checkout::new(&target, "a");
    changed.write_main("library::TEXT.repeat(2)");
    changed.assert_prints("aa", &["program"]);
}

#[test]
fn old_clone_does_not_run_the_code_of_a_newer_one() {
    let target = temporary_directory();
    let (old, new) = (Checkout::new(&target, "old"), Checkout::new(&target, "new"));
    new.assert_prints("new", BOTH);
    old.assert_prints("old", BOTH);
    new.assert_prints("new", BOTH);
}

#[test]
fn crates_that_another_clone_does_not_replace_stay_cached() {
    let target = temporary_directory();
    let checkout = Checkout::new(&target, "a");
    checkout.assert_prints("a", BOTH);
    let other_artifacts = "cargo run --config profile.dev.codegen-units=255";
    let output = Checkout::new(&target, "b").cached(other_artifacts);
    assert_eq!(output.stdout, b"b");
    checkout.assert_prints("a", &[]);
}

#[test]
fn changed_file_with_an_old_modification_time_is_compiled() {
    let target = temporary_directory();
    let checkout = Checkout::new(&target, "a");
    checkout.assert_prints("a", BOTH);
    checkout.write(TEXT_FILE, "b");
    let file = File::open(checkout.directory.path().join(TEXT_FILE)).unwrap();
    file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(1))
        .unwrap();
    checkout.assert_prints("b", BOTH);
}

#[test]
fn crates_that_plain_cargo_compiled_are_not_trusted() {
    let target = temporary_directory();
    let checkout = Checkout::new(&target, "a");
    checkout.assert_prints("a", BOTH);
    assert_eq!(Checkout::new(&target, "b").shell("cargo run").stdout, b"b");
    checkout.assert_prints("a", BOTH);
}

#[test]
fn file_that_changes_during_a_build_is_compiled_again() {
    let target = temporary_directory();
    let checkout = Checkout::new(&target, "a");
    let output = checkout.cached(&format!("sh -c 'cargo run && printf b >\"{TEXT_FILE}\"'"));
    assert_eq!(output.stdout, b"a");
    checkout.assert_prints("b", BOTH);
}

#[test]
fn crate_that_contains_its_path_is_compiled_in_each_clone() {
    let target = temporary_directory();
    for compiled in [BOTH, &["program"]] {
        let checkout = Checkout::new(&target, "a");
        checkout.write_main(r#"env!("CARGO_MANIFEST_DIR")"#);
        let path = checkout.directory.path().canonicalize().unwrap();
        checkout.assert_prints(path.to_str().unwrap(), compiled);
    }
}

#[test]
fn clippy_uses_the_configuration_of_each_clone() {
    let target = temporary_directory();
    let checkouts = [("other", true), ("text", false)].map(|(disallowed, passes)| {
        let checkout = Checkout::new(&target, "a");
        checkout.write_main("{ let text = library::TEXT; text.len() }");
        checkout.write(
            "clippy.toml",
            &format!("disallowed-names = ['{disallowed}']"),
        );
        (checkout, passes)
    });
    for (checkout, passes) in &checkouts {
        let output = checkout.cached("cargo clippy -- -D clippy::disallowed_names");
        assert_eq!(output.status.success(), *passes, "{output:?}");
    }
}

#[test]
fn test_report_counts_failures_skips_and_crashes() {
    let target = temporary_directory();
    let checkout = Checkout::new(&target, "a");
    checkout.write(
        "tests/all.rs",
        r#"use std::io::Write;
        #[test] fn passes() {}
        #[test] fn fails() { panic!("\ntest nested ... ok") }
        #[test] fn crashes() { std::process::exit(9) }
        #[test] fn skips() { writeln!(std::io::stdout(), "skipped skips: no tool").unwrap() }"#,
    );
    for (filters, succeeds, counts) in [
        (
            "passes skips",
            true,
            "1 passed, 0 failed, 1 skipped: skips (no tool)",
        ),
        ("passes fails", false, "1 passed, 1 failed, 0 skipped"),
        ("crashes", false, "0 passed, 1 failed, 0 skipped"),
        ("misspelt", false, "0 passed, 0 failed, 0 skipped"),
    ] {
        let output = checkout.shell(&format!("test-report cargo test -- {filters}"));
        let report = String::from_utf8_lossy(&output.stdout);
        assert_eq!(report.lines().last(), Some(counts), "{report}");
        assert_eq!(output.status.success(), succeeds, "{report}");
    }
}
