//! Follows the manual as a reader does: runs the commands of the README, and then those of each page
//! in the order of the contents, all on one `trimaran dev` cluster.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Result, ensure};
use trimaran_tests::cluster::{Dev, has_kcat};

/// The folders of `docs` whose commands are meant for users.
const FOLDERS: &[&str] = &["start", "build", "operate", "reference"];

/// The pages whose commands need other services or clusters. The comments name the tests that run them.
const RUN_ELSEWHERE: &[&str] = &[
    // tests/deploy
    "build/testing.md",
    // tests/tiering
    "operate/backup.md",
    "operate/tiered-storage.md",
    "reference/bucket.md",
    // tests/migration
    "operate/mirroring.md",
    "operate/standby.md",
    "reference/mirrors.md",
    // `security::guide`
    "operate/security.md",
];

/// Errors that are expected when a command has nothing to do.
const NOTHING_TO_DO: &[(&str, &str)] = &[
    ("trimaran reassign cancel", "is not being moved"),
    ("trimaran backup", "has no bucket"),
];

#[tokio::test]
async fn commands_of_the_manual_succeed_in_order_on_one_cluster() -> Result<()> {
    let mut pages = vec!["../README.md".to_owned()];
    pages.extend(pages_in_contents()?);
    pages.retain(|page| !RUN_ELSEWHERE.contains(&page.as_str()));

    let dev = Dev::start(3, 3, &[]).await?;
    let mut help_commands = BTreeSet::new();
    for page in &pages {
        let mut commands = commands(&read_page(page)?);
        help_commands.extend(commands.extract_if(.., |command| prints_only_help(command)));
        if !commands.is_empty() {
            // A page that stops a node must start it again, because the next page expects it.
            commands.push("trimaran health --wait 80s".to_owned());
            run_commands(&dev, page, &commands)?;
        }
    }
    run_commands(&dev, "the help", &Vec::from_iter(help_commands))
}

#[test]
fn contents_list_every_page_that_has_commands() -> Result<()> {
    let listed = pages_in_contents()?;
    for folder in FOLDERS {
        let mut command_count = 0;
        for entry in std::fs::read_dir(Path::new("../docs").join(folder))? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == "md") {
                let count = commands(&std::fs::read_to_string(&path)?).len();
                ensure!(
                    count == 0 || listed.iter().any(|page| path.ends_with(page)),
                    "{} has commands, but docs/README.md does not list it",
                    path.display()
                );
                command_count += count;
            }
        }
        ensure!(command_count > 10, "{folder} has {command_count} commands");
    }
    Ok(())
}

/// Reads a page by its path relative to `docs`.
fn read_page(page: &str) -> std::io::Result<String> {
    std::fs::read_to_string(Path::new("../docs").join(page))
}

/// Returns the pages of [`FOLDERS`] in the order in which the contents list them.
fn pages_in_contents() -> Result<Vec<String>> {
    let contents = read_page("README.md")?;
    let pages = contents
        .lines()
        .filter(|line| line.starts_with("- ["))
        .filter_map(|line| line.split("](").nth(1)?.split(')').next())
        .filter(|page| FOLDERS.iter().any(|dir| Path::new(page).starts_with(dir)));
    Ok(pages.map(str::to_owned).collect())
}

fn prints_only_help(command: &str) -> bool {
    command.ends_with(" --help") && !command.contains(['\n', '|', ';', '&'])
}

/// Runs all `commands` of `source`, and reports those that fail.
fn run_commands(dev: &Dev, source: &str, commands: &[String]) -> Result<()> {
    let mut failures = Vec::new();
    for command in commands {
        println!("{source}: $ {command}");
        if let Err(error) = run(dev, command) {
            failures.push(format!("{source}: {error:#}"));
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

/// Returns the shell blocks of a page, followed by its inline commands.
fn commands(page: &str) -> Vec<String> {
    // The cluster is already running.
    let scripts = scripts_in(page).filter(|script| script.trim() != "trimaran dev");
    let mut commands: Vec<String> = scripts.map(str::to_owned).collect();
    for span in inline_commands_in(page) {
        let command = match span {
            "trimaran dev" => "trimaran dev status".to_owned(),
            // The text only names a subcommand.
            _ if span.split(' ').count() == 2 => format!("{span} --help"),
            // Upper-case words are placeholders.
            _ if span.contains(is_placeholder) => format!("{} --help", before_placeholder(span)),
            // Markdown tables have to escape pipes.
            _ => span.replace("\\|", "|"),
        };
        if !commands.contains(&command) {
            commands.push(command);
        }
    }
    commands
}

/// Returns the `sh` blocks of a page.
pub(crate) fn scripts_in(page: &str) -> impl Iterator<Item = &str> {
    let blocks = page.split("```sh\n").skip(1);
    blocks.filter_map(|rest| rest.split("```").next())
}

/// Returns the `trimaran` commands in the prose of a page.
pub(crate) fn inline_commands_in(page: &str) -> impl Iterator<Item = &str> {
    page.split("```")
        .step_by(2)
        .flat_map(|prose| prose.split('`').skip(1).step_by(2))
        .filter(|span| span.starts_with("trimaran "))
}

fn is_placeholder(letter: char) -> bool {
    letter.is_ascii_uppercase()
}

fn before_placeholder(span: &str) -> &str {
    let end = span.find(is_placeholder).unwrap_or(span.len());
    let prefix = span.get(..end).unwrap_or(span).trim_end_matches(['[', ' ']);
    // Drop a trailing option, which would otherwise consume the next argument as its value.
    match prefix.rsplit_once(' ') {
        Some((before, option)) if option.starts_with('-') => before,
        _ => prefix,
    }
}

fn run(dev: &Dev, command: &str) -> Result<()> {
    if command.contains("kcat") && !has_kcat() {
        return Ok(());
    }
    let output = dev.shell(command)?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    let has_nothing_to_do = NOTHING_TO_DO
        .iter()
        .any(|(start, fragment)| command.starts_with(start) && stderr.contains(fragment));
    ensure!(
        output.status.success() || has_nothing_to_do,
        "{command}\n  ended with {}: {stderr}{}",
        output.status,
        String::from_utf8_lossy(&output.stdout)
    );
    Ok(())
}
