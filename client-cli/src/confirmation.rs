//! [`confirm`]: asks the user before a destructive change.

use std::io::IsTerminal as _;

use clap::ArgMatches;

use crate::failure::{Failure, Result};
use crate::output::notice;

/// The commands that can destroy records, progress or access in the cluster that they connect to.
const DESTRUCTIVE_COMMANDS: [&str; 30] = [
    "acl remove",
    "backup purge",
    "broker remove",
    "config set",
    "config unset",
    "elect",
    "features downgrade",
    "group delete",
    "group remove-member",
    "group reset-offsets",
    "mirror delete",
    "mirror failover",
    "mirror promote",
    "mirror reverse",
    "queue delete",
    "queue purge",
    "queue seek",
    "quorum remove",
    "quota remove",
    "restore",
    "schema delete",
    "token revoke",
    "topic alter",
    "topic delete",
    "topic delete-records",
    "topic undelete",
    "transaction abort",
    "transaction commit",
    "user delete",
    "user password",
];

/// Returns whether the command must name the cluster that it acts on.
pub(crate) fn is_destructive(matches: &ArgMatches) -> bool {
    let levels = std::iter::successors(matches.subcommand(), |(_, inner)| inner.subcommand());
    let names: Vec<_> = levels.map(|(name, _)| name).collect();
    DESTRUCTIVE_COMMANDS.contains(&names.join(" ").as_str())
}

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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::help::command_line;

    #[test]
    fn destructive_commands_exist_and_are_recognised_under_their_aliases() {
        let root = command_line();
        for line in DESTRUCTIVE_COMMANDS {
            let command = line
                .split(' ')
                .try_fold(&root, |parent, name| parent.find_subcommand(name));
            assert!(command.is_some(), "{line}");
        }
        for (line, expected) in [
            ("trimaran topic rm t", true),
            ("trimaran topic list", false),
            // It changes a directory, which may belong to another cluster than the profile's.
            ("trimaran quorum recover dir", false),
        ] {
            assert_eq!(
                is_destructive(&command_line().get_matches_from(line.split(' '))),
                expected,
                "{line}"
            );
        }
    }
}
