//! `trimaran metadata`: inspects the metadata log and the current or historical cluster metadata.

mod diff;
mod log;
mod record_text;
mod replay_state;
mod source;
mod tree_text;

use std::path::PathBuf;

use clap::Subcommand;
use serde_json::json;
use trimaran_metadata::ImageFile;

pub(crate) use log::{LogArguments, fetch_page as log_page};
pub(crate) use source::Source;
use source::SourceArguments;

use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::files;
use crate::output::{OutputFormat, Printer};

/// The `metadata` subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum MetadataCommand {
    /// Print the committed metadata log, one line per record, oldest first.
    Log(LogArguments),
    /// Print the current metadata as JSON: the whole tree, or the subtree at PATH.
    Get {
        /// The path in the tree, such as topics/orders or brokers/1. Default: the whole tree.
        #[arg(default_value = "")]
        path: String,
        #[command(flatten)]
        of: SourceArguments,
    },
    /// List the children of PATH, with a summary of each.
    Ls {
        /// The path in the tree. Default: the root.
        #[arg(default_value = "")]
        path: String,
        #[command(flatten)]
        of: SourceArguments,
    },
    /// Print the subtree at PATH as indented text.
    Tree {
        /// The path in the tree. Default: the root.
        #[arg(default_value = "")]
        path: String,
        /// The number of levels to show.
        #[arg(short, long, default_value_t = 4)]
        depth: usize,
        #[command(flatten)]
        of: SourceArguments,
    },
    /// Compare two metadata states, each given as a log index, 'now', or a file.
    Diff {
        /// The older state.
        #[arg(value_name = "A")]
        old: Source,
        /// The newer state.
        #[arg(value_name = "B", default_value = "now")]
        new: Source,
        /// Compare only the subtree at this path.
        #[arg(default_value = "")]
        path: String,
    },
    /// Print the metadata as of a log index, as JSON.
    At {
        /// The index, as `metadata log` shows it.
        index: u64,
        /// The path in the tree. Default: the whole tree.
        #[arg(default_value = "")]
        path: String,
    },
    /// Save the current metadata to a file that the other metadata commands can read. It holds no
    /// credentials.
    Save {
        /// The file to write.
        file: PathBuf,
    },
}

impl MetadataCommand {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        match self {
            Self::Log(arguments) => arguments.run(connection, &mut printer).await,
            // A tree has no tabular form, so both output formats print JSON.
            Self::Get { path, of } => {
                printer.json(&Source::from(of).tree(connection, &path).await?)?;
                printer.flush()
            }
            Self::At { index, path } => {
                printer.json(&Source::Index(index).tree(connection, &path).await?)?;
                printer.flush()
            }
            Self::Ls { path, of } => {
                let depth = required_depth(printer.format(), 1);
                let tree = Source::from(of)
                    .tree_to_depth(connection, &path, depth)
                    .await?;
                printer.result(&tree, tree_text::children_table)
            }
            Self::Tree { path, depth, of } => {
                let required = required_depth(printer.format(), depth);
                let tree = Source::from(of)
                    .tree_to_depth(connection, &path, required)
                    .await?;
                printer.result(&tree, |tree| tree_text::indented(tree, depth))
            }
            Self::Diff { old, new, path } => {
                let old = old.tree(connection, &path).await?;
                let new = new.tree(connection, &path).await?;
                printer.result(&diff::between(&old, &new), |differences| {
                    diff::format_differences(differences)
                })
            }
            Self::Save { file } => save(connection, file, &mut printer).await,
        }
    }
}

/// Returns the levels that an output needs. A text counts the entries below the last level that it shows, and
/// JSON has the whole tree.
fn required_depth(format: OutputFormat, shown: usize) -> usize {
    match format {
        OutputFormat::Table => shown.max(1).saturating_add(1),
        OutputFormat::Json => usize::MAX,
    }
}

async fn save(connection: &Connection, file: PathBuf, printer: &mut Printer) -> Result {
    let snapshot = source::fetch_snapshot(connection, None).await?;
    let image = source::snapshot_to_image(&snapshot)?;
    let shown = file.display().to_string();
    let written = ImageFile::encode(snapshot.cluster_id, &image)
        .map_err(|error| error.to_string())
        .and_then(|bytes| {
            files::overwrite_privately(&file, &bytes).map_err(|error| error.to_string())
        });
    written.map_err(|error| Failure::failed(format!("cannot write {shown}: {error}")))?;
    let index = image.position.index;
    printer.result(&json!({ "file": shown, "index": index }), |_| {
        format!(
            "{shown} has the metadata as of index {index}; see: trimaran metadata ls --file {shown}"
        )
    })
}
