//! Checks that every crate inherits the workspace lints and sets `publish = false`.

use super::workspace::{metadata, short_name};

#[test]
fn every_crate_inherits_workspace_lints_and_is_unpublished() {
    let metadata = metadata();
    for package in metadata.workspace_packages() {
        let manifest = std::fs::read_to_string(&package.manifest_path).expect("a manifest");
        let lines: Vec<&str> = manifest.lines().map(str::trim).collect();
        let opted = lines
            .windows(2)
            .any(|pair| pair == ["[lints]", "workspace = true"]);
        // The workspace forbids unsafe code. The simulator needs it to replace system calls and to switch
        // stacks, and the Kerberos crate to call a C library.
        let has_own_lints = matches!(short_name(package), "simulation" | "kerberos");
        assert!(
            opted || has_own_lints,
            "{} does not inherit the workspace lints",
            package.name
        );
        assert!(
            package.publish.as_ref().is_some_and(Vec::is_empty),
            "{} could be published by accident",
            package.name
        );
    }
}
