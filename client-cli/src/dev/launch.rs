//! The launcher between `trimaran dev` and a node. It arranges that the node is killed however
//! `trimaran dev` exits, which a process can do only for itself, and then executes the node.
//!
//! Linux watches the parent *thread*, so `trimaran dev` starts nodes on its main thread.

use std::ffi::OsString;

use rustix::process::{Pid, getppid};

use crate::failure::{Failure, Result};
use crate::node_program::NodeProgram;

/// Executes `program` so that it is killed when the process `parent` exits. Returns only on
/// failure.
pub(super) fn exec_node(parent: u32, program: NodeProgram, arguments: &[OsString]) -> Result {
    trimaran_platform::exit_with_parent()
        .map_err(|error| Failure::failed(format!("cannot watch the parent process: {error}")))?;
    // The parent may have exited before that call.
    let is_parent = |pid: Pid| u32::try_from(pid.as_raw_nonzero().get()) == Ok(parent);
    if !getppid().is_some_and(is_parent) {
        return Err(Failure::failed(
            "the process that started this node has ended",
        ));
    }
    Err(program.exec(arguments))
}
