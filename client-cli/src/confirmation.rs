//! [`confirm`]: asks the user before a destructive change.

use std::io::IsTerminal as _;

use crate::failure::{Failure, Result};
use crate::output::notice;

/// Returns whether there is a terminal to ask on.
pub(crate) fn is_interactive() -> bool {
    std::io::stdin().is_terminal() && std::io::stderr().is_terminal()
}

/// Asks a question whose default answer is no. Returns `None` if there is no terminal to ask on.
pub(crate) fn confirm(question: &str) -> Option<bool> {
    if !is_interactive() {
        return None;
    }
    notice(&format!("{question} [y/N]"));
    let mut reply = String::new();
    let is_read = std::io::stdin().read_line(&mut reply).is_ok();
    Some(is_read && ["y", "yes"].contains(&reply.trim().to_ascii_lowercase().as_str()))
}

/// Asks whether to do `action`, which has the consequence `effect`, unless `--yes` is set.
pub(crate) fn require_confirmation(yes: bool, action: &str, effect: &str) -> Result {
    match yes
        .then_some(true)
        .or_else(|| confirm(&format!("This will {action}: {effect}. Continue?")))
    {
        Some(true) => Ok(()),
        Some(false) => Err(Failure::failed("nothing was changed")),
        None => Err(
            Failure::usage(format!("confirmation is needed to {action}: {effect}"))
                .try_next("the same command with --yes"),
        ),
    }
}
