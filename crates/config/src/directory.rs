//! Operator advice for errors in accessing a configured directory.

use std::io::{Error, ErrorKind};

/// Returns the likely cause and remedy if `error` results from the node's setup and will recur
/// until the operator fixes it.
pub fn directory_advice(error: &Error) -> Option<&'static str> {
    match error.kind() {
        ErrorKind::ReadOnlyFilesystem => Some(
            "it is mounted read-only for this process; a systemd unit with ProtectSystem=strict \
             may write only to the paths in ReadWritePaths=: add the directory there ('systemctl \
             edit' creates a drop-in for it)",
        ),
        ErrorKind::PermissionDenied => Some(
            "the user that runs this process has no write permission; make that user the owner \
             of the directory (chown)",
        ),
        ErrorKind::NotADirectory => Some("a component of the path is a file, not a directory"),
        _ => None,
    }
}
