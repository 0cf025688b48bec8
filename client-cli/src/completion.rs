//! `trimaran completion` and `trimaran manual`: generate shell completions and manual pages from
//! the command line definition.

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
    pub(crate) fn run(&self, mut printer: Printer) -> Result {
        printer.raw(&script(self.shell))?;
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
    script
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
            (&["trimaran", "top"][..], "topic"),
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
}
