//! The top-level `--help`, which lists the commands by task.

use clap::{Command, CommandFactory as _};

use crate::arguments::Arguments;
use crate::output::{fit, terminal_width};

/// The column at which the description of a command starts.
const ABOUT_COLUMN: usize = 18;

/// Each heading, with its commands.
const TASKS: [(&str, &[&str]); 7] = [
    ("run a cluster", &["dev", "server", "demo"]),
    (
        "work with records",
        &["topic", "produce", "consume", "group", "queue", "schema"],
    ),
    (
        "inspect a cluster",
        &[
            "health",
            "top",
            "explain",
            "clients",
            "metadata",
            "log",
            "log-level",
            "support-bundle",
            "bench",
        ],
    ),
    (
        "operate a cluster",
        &[
            "quorum",
            "broker",
            "config",
            "features",
            "reassign",
            "rebalance",
            "elect",
            "transaction",
        ],
    ),
    (
        "copy and restore data",
        &["mirror", "backup", "restore", "import"],
    ),
    (
        "control access",
        &["user", "acl", "token", "quota", "certs", "whoami"],
    ),
    ("set up this tool", &["profile", "completion"]),
];

/// Returns the definition of the command line, with that help.
pub(crate) fn command_line() -> Command {
    let root = Arguments::command();
    let header = root.get_styles().get_header();
    let literal = root.get_styles().get_literal();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (task, names) in TASKS {
        template += &format!("\n{header}Commands to {task}:{header:#}\n");
        for name in names {
            let about = root.find_subcommand(name).and_then(Command::get_about);
            let about = fit(
                &about.map(ToString::to_string).unwrap_or_default(),
                ABOUT_COLUMN,
            );
            template += &format!("  {literal}{name:<14}{literal:#}  {about}\n");
        }
    }
    template += &format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    // A width of 0 turns wrapping off.
    root.help_template(template)
        .term_width(terminal_width().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_belongs_to_one_task() {
        let root = command_line();
        let visible = root
            .get_subcommands()
            .filter(|command| !command.is_hide_set());
        let mut defined: Vec<_> = visible.map(Command::get_name).collect();
        let mut listed = TASKS.map(|(_, names)| names).concat();
        defined.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, defined);
    }
}
