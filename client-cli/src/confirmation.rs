//! [`confirm`]: asks the user before a destructive change.

use std::io::IsTerminal as _;

use crate::output::notice;

/// Asks a question whose default answer is no. Returns `None` if there is no terminal to ask on.
pub(crate) fn confirm(question: &str) -> Option<bool> {
    if !(std::io::stdin().is_terminal() && std::io::stderr().is_terminal()) {
        return None;
    }
    notice(&format!("{question} [y/N]"));
    let mut reply = String::new();
    let is_read = std::io::stdin().read_line(&mut reply).is_ok();
    Some(is_read && ["y", "yes"].contains(&reply.trim().to_ascii_lowercase().as_str()))
}
