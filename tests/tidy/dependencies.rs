//! Checks that the programs and the tests share one build of each dependency.

use std::collections::BTreeSet;
use std::process::Command;

#[test]
fn tests_enable_no_further_features_of_the_programs_dependencies() {
    let packages_with_features = |edges: &str| -> BTreeSet<String> {
        let output = Command::new(env!("CARGO"))
            .args(["tree", "--workspace", "--locked", "--prefix=none"])
            .args(["--format={p} {f}", "--edges", edges])
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        let text = String::from_utf8(output.stdout)
            .unwrap()
            .replace(" (*)", "");
        text.lines().map(str::to_owned).collect()
    };
    let programs = packages_with_features("normal,build");
    let tests = packages_with_features("normal,build,dev");
    let compiled_twice: Vec<_> = programs.difference(&tests).collect();
    assert!(
        compiled_twice.is_empty(),
        "a dev-dependency adds features to {compiled_twice:?}; enable them in tests/Cargo.toml too"
    );
}
