//! Keeps the last file descriptors of the process for connections.
//!
//! If logs took every descriptor, the broker could not accept a connection or reach a controller, so an
//! operator could neither see the problem nor delete a topic to solve it.

use std::io;
use std::os::fd::{AsFd as _, AsRawFd as _};

use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};

/// Checks that opening one more log file leaves the reserve free.
///
/// # Errors
/// Returns `EMFILE`, the same error that the OS returns at the descriptor limit.
pub(super) fn check() -> io::Result<()> {
    let Some(limit) = getrlimit(Resource::Nofile).current else {
        return Ok(());
    };
    // The system assigns the lowest free number, so every lower descriptor is in use. The probe comes before
    // the real open, which may create or truncate a file. If the probe fails, the real open reports why.
    let probe = io::stderr().as_fd().try_clone_to_owned();
    let in_use = probe.map_or(0, |probe| probe.as_raw_fd().unsigned_abs());
    if u64::from(in_use) >= available_to_logs(limit) {
        return Err(Errno::MFILE.into());
    }
    Ok(())
}

/// Returns `limit` minus the reserve, which is a sixteenth of the limit and at most 256 descriptors.
fn available_to_logs(limit: u64) -> u64 {
    limit - (limit / 16).min(256)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserve_grows_with_the_limit_up_to_a_bound() {
        assert_eq!(available_to_logs(1_024), 960);
        assert_eq!(available_to_logs(65_536), 65_280);
        assert_eq!(available_to_logs(0), 0);
    }
}
