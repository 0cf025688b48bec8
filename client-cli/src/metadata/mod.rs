//! `trimaran metadata`: the log of every decision of the cluster, and what it adds up to, now and earlier.

mod diff;
mod known;
mod log;
mod record_text;
mod source;
mod tree_text;

use std::fs;
use std::path::PathBuf;

use clap::Subcommand;
use serde_json::json;
use trimaran_metadata::ImageFile;

pub(crate) use log::{LogArguments, page as log_page};
pub(crate) use source::Source;
use source::SourceArguments;

use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::Printer;

/// What to read of the metadata.
#[derive(Debug, Subcommand)]
pub(crate) enum MetadataCommand {
    /// The committed metadata log, one line a record, oldest first.
    Log(LogArguments),
    /// What the cluster knows now, as JSON: all of it, or the part at PATH.
    Get {
        /// The way into the tree, such as topics/orders or brokers/1; default: all of it.
        #[arg(default_value = "")]
        path: String,
        #[command(flatten)]
        of: SourceArguments,
    },
    /// The names at PATH, each with what it holds.
    Ls {
        /// The way into the tree; default: the top.
        #[arg(default_value = "")]
        path: String,
        #[command(flatten)]
        of: SourceArguments,
    },
    /// Everything at PATH, for people to read.
    Tree {
        /// The way into the tree; default: the top.
        #[arg(default_value = "")]
        path: String,
        /// How many levels.
        #[arg(short, long, default_value_t = 4)]
        depth: usize,
        #[command(flatten)]
        of: SourceArguments,
    },
    /// What differs between two states, each an index of the log, 'now', or a file.
    Diff {
        /// The older one.
        #[arg(value_name = "A")]
        old: Source,
        /// The newer one.
        #[arg(value_name = "B", default_value = "now")]
        new: Source,
        /// Only what lies below this way into the tree.
        #[arg(default_value = "")]
        path: String,
    },
    /// What the cluster knew after an index of the log, as JSON.
    At {
        /// The index, as `metadata log` shows it.
        index: u64,
        /// The way into the tree; default: all of it.
        #[arg(default_value = "")]
        path: String,
    },
    /// Write what the cluster knows into a file, which the commands above read.
    Save {
        /// The file.
        file: PathBuf,
    },
}

impl MetadataCommand {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        match self {
            Self::Log(arguments) => arguments.run(connection, &mut printer).await,
            // A tree has no table: both formats are JSON.
            Self::Get { path, of } => {
                printer.json(&Source::from(of).tree(connection, &path).await?)?;
                printer.flush()
            }
            Self::At { index, path } => {
                printer.json(&Source::Index(index).tree(connection, &path).await?)?;
                printer.flush()
            }
            Self::Ls { path, of } => {
                let tree = Source::from(of).tree(connection, &path).await?;
                printer.result(&tree, tree_text::children_table)
            }
            Self::Tree { path, depth, of } => {
                let tree = Source::from(of).tree(connection, &path).await?;
                printer.result(&tree, |tree| tree_text::indented(tree, depth))
            }
            Self::Diff { old, new, path } => {
                let old = old.tree(connection, &path).await?;
                let new = new.tree(connection, &path).await?;
                printer.result(&diff::between(&old, &new), |found| diff::text(found))
            }
            Self::Save { file } => save(connection, file, &mut printer).await,
        }
    }
}

async fn save(connection: &Connection, file: PathBuf, printer: &mut Printer) -> Result {
    let taken = source::snapshot(connection, None).await?;
    let image = source::image_of(&taken)?;
    let shown = file.display().to_string();
    let written = ImageFile::encode(taken.cluster_id, &image)
        .map_err(|error| error.to_string())
        .and_then(|bytes| fs::write(&file, bytes).map_err(|error| error.to_string()));
    written.map_err(|error| Failure::failed(format!("cannot write {shown}: {error}")))?;
    let index = image.position.index;
    printer.result(&json!({ "file": shown, "index": index }), |_| {
        format!(
            "{shown} has the metadata as of index {index}; see: trimaran metadata ls --file {shown}"
        )
    })
}
