//! A Kafka client and assertions for the tests of `trimaran-server`.

pub(crate) mod client;
pub(crate) mod user;

use std::time::Duration;

/// The limit on every wait. It is generous because a loaded machine must not fail a test.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(90);

/// Asserts that `text` contains each of `parts`.
#[track_caller]
pub(crate) fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "'{part}' is missing from:\n{text}");
    }
}
