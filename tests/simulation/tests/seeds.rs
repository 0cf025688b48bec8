//! Runs the simulator as a user does.

use std::process::Command;

/// Runs the simulator, expects it to pass, and returns its standard output.
fn simulate(arguments: &str) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_simulate"))
        .args(arguments.split(' '))
        .output()
        .expect("the simulator starts");
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{stdout}");
    stdout
}

/// Returns the trace hash of the first seed.
fn trace(output: &str) -> &str {
    let (_, rest) = output.split_once("trace ").expect("a seed has passed");
    &rest[..16]
}

#[test]
fn trace_depends_on_the_seed_and_not_on_the_log() {
    let first = simulate("--seed 1 --duration 10");
    let logged = simulate("--seed 1 --duration 10 --log info");
    let other = simulate("--seed 2 --duration 10");
    assert_eq!(trace(&first), trace(&logged));
    assert_ne!(trace(&first), trace(&other));
}

#[test]
fn faults_option_selects_the_injected_faults() {
    let output = simulate("--duration 10 --faults power-cut");
    let kinds = output.lines().filter_map(|line| line.strip_prefix("  "));
    let kinds: Vec<&str> = kinds.filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(kinds, ["power-cut"]);
}

#[test]
fn scale_mode_measures_each_failover() {
    let output = simulate("--brokers 4 --partitions 20");
    let failovers = output.lines().filter(|line| line.starts_with("failover"));
    assert_eq!(failovers.count(), 3, "{output}");
}

#[test]
fn lost_rack_is_repaired_without_filling_a_disk() {
    simulate("--racks --duration 0 --faults --workloads");
}

#[test]
fn disaster_mode_counts_the_selected_disasters_and_the_final_health() {
    let output = simulate("--disasters=lost-volume --seed 3");
    assert!(output.contains("\n  lost-volume "), "{output}");
    assert!(!output.contains("\n  lost-segment "), "{output}");
    assert!(output.contains("\nseeds that ended "), "{output}");
}
