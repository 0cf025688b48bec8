//! Runs every command shown in the README and the user documentation against a `trimaran dev`
//! cluster.

use anyhow::{Result, ensure};
use trimaran_tests::cluster::{Dev, has_kcat};

const README: &str = include_str!("../../../README.md");
const PAGES: [&str; 14] = [
    include_str!("../../../docs/start/console.md"),
    include_str!("../../../docs/start/concepts.md"),
    include_str!("../../../docs/build/queues.md"),
    include_str!("../../../docs/build/schemas.md"),
    include_str!("../../../docs/build/http.md"),
    include_str!("../../../docs/build/rest-proxy.md"),
    include_str!("../../../docs/operate/troubleshooting.md"),
    include_str!("../../../docs/operate/recovery.md"),
    include_str!("../../../docs/operate/cluster.md"),
    include_str!("../../../docs/operations.md"),
    include_str!("../../../docs/reference/settings.md"),
    include_str!("../../../docs/build/kafka.md"),
    include_str!("../../../docs/build/groups.md"),
    include_str!("../../../docs/start/files.md"),
];

/// Errors that are expected when a command has nothing to do.
const NOTHING_TO_DO: &[(&str, &str)] = &[
    ("trimaran reassign cancel", "is not being moved"),
    ("trimaran backup", "has no bucket"),
];

#[tokio::test]
async fn every_documented_command_succeeds() -> Result<()> {
    // Use one broker more than the replication factor, so that one can be drained.
    let dev = Dev::start(3, 4, &[]).await?;
    let mut failures = Vec::new();
    for command in commands() {
        println!("$ {command}");
        if let Err(error) = run(&dev, &command) {
            failures.push(format!("{error:#}"));
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

/// Returns the shell blocks of the README's Use section and of the documentation pages, followed by
/// their inline commands, in document order.
fn commands() -> Vec<String> {
    let (_, use_section) = README
        .split_once("## Use\n")
        .expect("the README has a Use section");
    let (use_section, _) = use_section
        .split_once("\n## ")
        .expect("another section follows");
    // The README's commands after the kill must work without that broker. The other pages assume
    // that it is running.
    let (quick_start, _) = README
        .split_once("## Run and test")
        .expect("the README has this section");
    // The first step starts the cluster.
    let scripts = scripts_in(quick_start)
        .skip(1)
        .chain(scripts_in(use_section))
        .chain(["trimaran dev start broker-2"])
        .chain(PAGES.into_iter().flat_map(scripts_in))
        .map(str::to_owned);
    let spans = std::iter::once(use_section)
        .chain(PAGES)
        .flat_map(inline_commands_in)
        .map(|span| match span {
            // The cluster is already running.
            "trimaran dev" => "trimaran dev status".to_owned(),
            // The text only names a subcommand.
            _ if span.split(' ').count() == 2 => format!("{span} --help"),
            // Upper-case words are placeholders.
            _ if span.contains(is_placeholder) => format!("{} --help", before_placeholder(span)),
            // Markdown tables have to escape pipes.
            _ => span.replace("\\|", "|"),
        });
    let commands: Vec<String> = scripts.chain(spans).collect();
    assert!(commands.len() > 20, "only {commands:?} were found");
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
