//! The launcher between `trimaran dev` and a node. It sets the parent-death signal, so that the
//! kernel kills the node however `trimaran dev` exits, and then executes the node.
//!
//! A process can set this signal only for itself, and it survives `exec`. The kernel watches the
//! parent *thread*, so `trimaran dev` starts nodes on its only thread.

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use rustix::process::{Pid, Signal, getppid, set_parent_process_death_signal};

use crate::failure::{Failure, Result};

/// Executes `program` so that it is killed when the process `parent` exits. Returns only on
/// failure.
pub(super) fn exec_node(parent: u32, program: &[OsString]) -> Result {
    let [path, arguments @ ..] = program else {
        return Err(Failure::usage("no program to run"));
    };
    set_parent_process_death_signal(Some(Signal::KILL))
        .map_err(|error| Failure::failed(format!("cannot set the parent-death signal: {error}")))?;
    // The parent may have exited before the signal was set.
    let is_parent = |pid: Pid| u32::try_from(pid.as_raw_nonzero().get()) == Ok(parent);
    if !getppid().is_some_and(is_parent) {
        return Err(Failure::failed(
            "the process that started this node has ended",
        ));
    }
    let error = Command::new(path).args(arguments).exec();
    Err(Failure::failed(format!(
        "cannot run {}: {error}",
        path.to_string_lossy()
    )))
}
