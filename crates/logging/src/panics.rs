//! Reports the panics of this process as bugs of Trimaran, in the log and for `trimaran health`.
//!
//! A panic usually ends only one task, and the node continues to serve.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

static COUNT: AtomicU64 = AtomicU64::new(0);
static FIRST_LOCATION: OnceLock<String> = OnceLock::new();

/// Adds the report to the current hook, which prints the message and the backtrace.
pub(crate) fn install_hook() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print(panic);
        let location = panic
            .location()
            .map(ToString::to_string)
            .unwrap_or_default();
        COUNT.fetch_add(1, Ordering::Relaxed);
        FIRST_LOCATION.get_or_init(|| location.clone());
        // This target bypasses the rate limit, whose lock the panicking thread may hold.
        tracing::error!(
            target: crate::SUMMARY_TARGET, location, cause = panic.payload_as_str(),
            "a task has panicked, which is a bug in Trimaran: please report it with this log"
        );
    }));
}

/// Describes the panics since the process started, if there were any. Their messages are only in the
/// log, because they may quote the data of clients.
pub fn describe_panics() -> Option<String> {
    let location = FIRST_LOCATION.get()?;
    let count = COUNT.load(Ordering::Relaxed);
    Some(format!(
        "panics since the process started: {count}, the first in {location}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panic_is_described_by_its_location_without_its_message() {
        install_hook();
        assert_eq!(describe_panics(), None);
        assert!(std::thread::spawn(|| panic!("secret")).join().is_err());
        let text = describe_panics().unwrap();
        assert!(
            text.contains("1, the first in crates/logging/src/panics.rs"),
            "{text}"
        );
        assert!(!text.contains("secret"));
    }
}
