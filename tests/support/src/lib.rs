//! What the tests of several packages share: the programs, reserved ports, a Kerberos realm, and the report
//! of a skipped test.

mod binaries;
mod kdc;
mod ports;

use std::fmt::Display;
use std::io::Write as _;

pub use binaries::{BIN_DIR, bin_dir, disk_tmp_dir, find_binary};
pub use kdc::Kdc;
pub use ports::{PortBlock, free_port};

/// Reports that the calling test, or a part of it, cannot run on this machine. `.ci/test-report`
/// collects these reports.
///
/// # Panics
/// Panics if `TRIMARAN_REQUIRE_FAULTS=1`, which CI sets so that it never skips a test.
pub fn skip(reason: impl Display) {
    let is_required = std::env::var_os("TRIMARAN_REQUIRE_FAULTS").is_some_and(|it| it == "1");
    assert!(!is_required, "TRIMARAN_REQUIRE_FAULTS=1, but {reason}");
    let reason = reason.to_string().trim().replace('\n', " ");
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("unnamed");
    // The test harness would hide the output of `println!`, because the test passes.
    let written = writeln!(std::io::stdout(), "skipped {test}: {reason}");
    written.expect("the standard output is writable");
}
