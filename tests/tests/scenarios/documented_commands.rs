//! Runs the commands of the README and of each page of the manual, each page beside a `trimaran dev`
//! cluster of its own. Commands that only print their help share one cluster.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use trimaran_tests::cluster::{Dev, has_kcat};

/// The pages whose commands need other services or clusters. The comments name the tests that run them.
const RUN_ELSEWHERE: &[&str] = &[
    // tests/frameworks
    "build/database-to-topic.md",
    "build/topic-to-iceberg.md",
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
async fn commands_of_the_readme_succeed() -> Result<()> {
    let readme = std::fs::read_to_string("../README.md")?;
    // That section builds the program, and runs these tests.
    let (before, rest) = readme
        .split_once("## Run and test")
        .context("the README has no section on building")?;
    let (_, after) = rest
        .split_once("\n## ")
        .context("no other section follows")?;
    let failures = run_commands(&commands(&format!("{before}{after}"))).await?;
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

#[tokio::test]
async fn commands_of_the_first_steps_and_the_reference_succeed() -> Result<()> {
    run_folder("start").await?;
    run_folder("reference").await
}

#[tokio::test]
async fn commands_of_the_application_guides_succeed() -> Result<()> {
    run_folder("build").await
}

#[tokio::test]
async fn commands_of_the_operation_guides_succeed() -> Result<()> {
    run_folder("operate").await
}

async fn run_folder(folder: &str) -> Result<()> {
    let mut failures = Vec::new();
    let mut command_count = 0;
    let mut help_commands = BTreeSet::new();
    for entry in std::fs::read_dir(Path::new("../docs").join(folder))? {
        let path = entry?.path();
        let is_page = path.extension().is_some_and(|extension| extension == "md");
        if !is_page || RUN_ELSEWHERE.iter().any(|page| path.ends_with(page)) {
            continue;
        }
        let mut commands = commands(&std::fs::read_to_string(&path)?);
        command_count += commands.len();
        help_commands.extend(commands.extract_if(.., |command| prints_only_help(command)));
        for failure in run_commands(&commands).await? {
            failures.push(format!("{}: {failure}", path.display()));
        }
    }
    failures.extend(run_commands(&Vec::from_iter(help_commands)).await?);
    ensure!(command_count > 10, "{folder} has {command_count} commands");
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

fn prints_only_help(command: &str) -> bool {
    command.ends_with(" --help") && !command.contains(['\n', '|', ';', '&'])
}

/// Runs commands beside a new cluster, and describes those that fail.
async fn run_commands(commands: &[String]) -> Result<Vec<String>> {
    let mut failures = Vec::new();
    if commands.is_empty() {
        return Ok(failures);
    }
    let dev = Dev::start(3, 3, &[]).await?;
    for command in commands {
        println!("$ {command}");
        if let Err(error) = run(&dev, command) {
            failures.push(format!("{error:#}"));
        }
    }
    Ok(failures)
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
