//! `trimaran completion` and `trimaran manual`: generate shell completions and manual pages from
//! the command line definition.

mod names;

use std::path::{Path, PathBuf};

use clap::{Args, CommandFactory as _};
use clap_complete::Shell;

use crate::arguments::Arguments;
use crate::failure::{Failure, Result};
use crate::output::Printer;

/// Arguments of `trimaran completion`.
#[derive(Debug, Args)]
#[command(
    after_help = "Current shell session:  source <(trimaran completion bash)      (fish: trimaran completion \
     fish | source)\nbash, permanently:      trimaran completion bash > \
     ~/.local/share/bash-completion/completions/trimaran\nzsh, in $fpath:         trimaran \
     completion zsh > ~/.zfunc/_trimaran\nfish, permanently:      trimaran completion fish > \
     ~/.config/fish/completions/trimaran.fish"
)]
pub(crate) struct CompletionArguments {
    /// The shell to generate the script for.
    #[arg(value_enum)]
    shell: Shell,
    /// Instead of the script, print the names that can follow these words. The script uses this.
    #[arg(last = true, hide = true)]
    words: Vec<String>,
}

/// Arguments of `trimaran manual`.
#[derive(Debug, Args)]
pub(crate) struct ManualArguments {
    /// An existing directory. Name it man1 and pass its parent to `man -M`.
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

impl CompletionArguments {
    /// Writes the shell's script.
    pub(crate) async fn run(&self, mut printer: Printer) -> Result {
        if self.words.is_empty() {
            printer.raw(&script(self.shell))?;
        }
        for name in names::after(&self.words).await {
            printer.line(&name)?;
        }
        printer.flush()
    }
}

impl ManualArguments {
    /// Writes one page for each command.
    pub(crate) fn run(&self) -> Result {
        write_pages(&self.folder).map_err(|error| {
            Failure::failed(format!(
                "cannot write to {}: {error}",
                self.folder.display()
            ))
        })
    }
}

fn write_pages(directory: &Path) -> std::io::Result<()> {
    clap_mangen::generate_to(Arguments::command(), directory)
}

fn script(shell: Shell) -> Vec<u8> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Arguments::command(), "trimaran", &mut script);
    let mut script = String::from_utf8_lossy(&script).into_owned();
    match shell {
        Shell::Bash => script += include_str!("names.bash"),
        // The script's last lines call the function, so it must be complete before them.
        Shell::Zsh => script = script.replacen("\n_trimaran() {\n", include_str!("names.zsh"), 1),
        Shell::Fish => script += include_str!("names.fish"),
        _ => {}
    }
    script.into_bytes()
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn completion_scripts_contain_commands_and_flags() {
        for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
            let script = String::from_utf8(script(shell)).unwrap();
            for word in ["describe", "replication-factor", "follow"] {
                assert!(
                    script.contains(word),
                    "the {shell} script does not contain {word}"
                );
            }
        }
    }

    #[test]
    fn bash_completes_a_command_and_its_flags() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("trimaran.bash");
        std::fs::write(&file, script(Shell::Bash)).unwrap();
        for (line, expected) in [
            (&["trimaran", "topi"][..], "topic"),
            (
                &["trimaran", "topic", "create", "orders", "--part"],
                "--partitions",
            ),
            (&["trimaran", "--output", "j"], "json"),
        ] {
            // Call the function as bash does: with the command, the word to complete and the
            // previous word.
            let call = "source \"$0\" && COMP_WORDS=(\"$@\") COMP_CWORD=$(($# - 1)) && \
                        _trimaran trimaran \"${@: -1}\" \"${@: -2:1}\" && echo \"${COMPREPLY[@]}\"";
            let completed = Command::new("bash")
                .args(["--norc", "-c", call])
                .arg(&file)
                .args(line)
                .output()
                .unwrap();
            let completions = String::from_utf8_lossy(&completed.stdout);
            assert_eq!(completions.trim(), expected, "{line:?}: {completed:?}");
        }
    }

    #[test]
    fn each_command_has_a_page() {
        let directory = tempfile::tempdir().unwrap();
        write_pages(directory.path()).unwrap();
        let page =
            std::fs::read_to_string(directory.path().join("trimaran-topic-create.1")).unwrap();
        assert!(page.contains("replication"), "{page}");
    }

    /// `UPDATE_DOCS=1 make test ONLY=reference_page` writes the page.
    #[test]
    fn reference_page_is_current() {
        fn describe(command: &mut clap::Command, page: &mut String) {
            let name = command.get_bin_name().unwrap_or("trimaran").to_owned();
            let level = "#".repeat(name.split(' ').count().max(2));
            let is_shared = |it: &clap::Arg| {
                name != "trimaran"
                    && (it.is_global_set()
                        || matches!(
                            it.get_action(),
                            clap::ArgAction::Help | clap::ArgAction::Version
                        ))
            };
            let help = command
                .clone()
                .mut_args(|it| {
                    let is_hidden = it.is_hide_set() || is_shared(&it);
                    it.hide(is_hidden).hide_env_values(true)
                })
                .term_width(0)
                .render_long_help()
                .to_string();
            let lines: Vec<_> = help.trim().lines().map(str::trim_end).collect();
            *page += &format!("\n{level} {name}\n\n```text\n{}\n```\n", lines.join("\n"));
            for child in command
                .get_subcommands_mut()
                .filter(|it| !it.is_hide_set() && it.get_name() != "help")
            {
                describe(child, page);
            }
        }
        let mut page = "# Command line\n\nThis page is generated from `--help`. The options of `trimaran` itself apply to every command.\n".to_owned();
        let mut command = crate::help::command_line();
        command.build();
        describe(&mut command, &mut page);
        let path = "../docs/reference/cli.md";
        if std::env::var_os("UPDATE_DOCS").is_some() {
            std::fs::write(path, &page).unwrap();
        }
        assert!(
            std::fs::read_to_string(path).unwrap() == page,
            "run: UPDATE_DOCS=1 make test ONLY=reference_page"
        );
    }
}
