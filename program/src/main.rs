//! `trimaran`: the one executable, which runs every role and command.
//!
//! The name under which it is called selects a node's command line. Under any other name it is the
//! command-line tool, whose `server` command runs a node too.

mod broker;
mod controller;
mod server;

use std::path::PathBuf;
use std::process::ExitCode;

use trimaran_config::Resources;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Below this much memory, saving it matters more than saving page faults.
const SMALL_MEMORY_BYTES: u64 = 1 << 30;

type EntryPoint = fn() -> ExitCode;

const NODE_PROGRAMS: [(&str, EntryPoint); 3] = [
    ("trimaran-broker", broker::main),
    ("trimaran-controller", controller::main),
    ("trimaran-server", server::main),
];

fn main() -> ExitCode {
    release_memory_early_if_scarce();
    let called_as = PathBuf::from(std::env::args_os().next().unwrap_or_default());
    let name = called_as.file_name().unwrap_or_default().to_string_lossy();
    // Operators keep copies with a suffix, such as a version.
    let Some((_, run_node)) = NODE_PROGRAMS
        .iter()
        .find(|(prefix, _)| name.starts_with(prefix))
    else {
        return trimaran_cli::main();
    };
    trimaran_platform::set_process_name(&name);
    // mimalloc requests huge pages, most of which would stay resident after a brief allocation peak.
    trimaran_platform::disable_huge_pages();
    run_node()
}

/// Makes the allocator return free pages at once on a small machine. By default it reuses them for a while, so each thread's
/// partly filled pages gradually become fully resident. That costs several megabytes for each thread.
fn release_memory_early_if_scarce() {
    let memory = Resources::detect().memory_bytes;
    let is_scarce = memory.is_some_and(|bytes| bytes < SMALL_MEMORY_BYTES);
    if is_scarce && std::env::var_os("MIMALLOC_PURGE_DELAY").is_none() {
        mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 0);
    }
}

/// Parses the value of `--set`.
fn key_and_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.trim().is_empty() => {
            Ok((key.trim().to_owned(), value.trim().to_owned()))
        }
        _ => Err("expected KEY=VALUE".to_owned()),
    }
}
