//! Checks a configured data directory before a node writes to it.
//!
//! `contents` determines which program the data belongs to, and `access` determines whether this
//! process may write it. Neither modifies the directory. `parents` makes the path to a new
//! directory durable.

mod access;
mod contents;
#[cfg(test)]
mod directory_test;
mod parents;

use std::io;
use std::path::{Path, PathBuf};

pub use access::directory_advice;
pub use parents::sync_parents;

/// The variable with which `trimaran-server` imports Kafka's data at its first start.
pub const IMPORT_VARIABLE: &str = "TRIMARAN_IMPORT_KAFKA";
/// The file that exists in a data directory until an import into it has finished.
pub const IMPORT_MARKER: &str = "import-incomplete";

/// The role for which a directory is configured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DirectoryRole {
    /// An entry of `log.dirs`.
    Broker,
    /// The value of `metadata.log.dir`.
    Controller,
}

impl DirectoryRole {
    const fn setting(self) -> &'static str {
        match self {
            Self::Broker => "log.dirs",
            Self::Controller => "metadata.log.dir",
        }
    }
}

/// Why a node must not use a directory. Only an operator can correct any of these.
#[derive(Debug, thiserror::Error)]
pub enum UnusableDirectory {
    /// The directory holds the data of another product.
    #[error(
        "{} holds data of {product} (found {}), which Trimaran cannot use and has not modified: \
         set {} to an empty directory, or mount an empty volume. {}",
        .directory.display(),
        .evidence.display(),
        .role.setting(),
        migration_advice(.product)
    )]
    Foreign {
        /// The configured directory.
        directory: PathBuf,
        /// The role for which it is configured.
        role: DirectoryRole,
        /// The product's name.
        product: &'static str,
        /// The entry that identifies the product, relative to `directory`.
        evidence: PathBuf,
    },
    /// An import into the directory was interrupted, or is still running.
    #[error(
        "{} holds an unfinished import: run 'trimaran import kafka' again, or start with \
         {IMPORT_VARIABLE} set",
        .0.display()
    )]
    UnfinishedImport(PathBuf),
    /// A broker was given a controller's directory.
    #[error(
        "{} is the metadata directory of a Trimaran controller, which a broker cannot share: set \
         log.dirs to another directory, or correct process.roles",
        .0.display()
    )]
    BelongsToController(PathBuf),
    /// A controller was given a broker's directory.
    #[error(
        "{} is the log directory of a Trimaran broker, which a controller cannot share: set \
         metadata.log.dir to another directory. A combined node keeps its metadata log in the \
         subdirectory 'controller'",
        .0.display()
    )]
    BelongsToBroker(PathBuf),
    /// This process cannot write to the directory, or to one of the node's files in it.
    #[error("cannot use {}: {cause}: {advice}", .path.display())]
    Inaccessible {
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        cause: io::Error,
        /// The users involved, and the remedy.
        advice: String,
    },
}

fn migration_advice(product: &str) -> String {
    let copy = format!("copy the topics from the running {product} cluster with 'trimaran mirror'");
    match product {
        contents::KAFKA => format!(
            "To keep the data of a single KRaft node, set {IMPORT_VARIABLE}=true or run 'trimaran \
             import kafka'; both copy it, and leave the original usable. Otherwise {copy}"
        ),
        _ => format!("To migrate, {copy}"),
    }
}

/// Checks that a node may use `directory`, which need not exist. Writes nothing, and blocks.
///
/// Entries that belong to no known program, such as `lost+found`, are ignored. So are I/O errors
/// that the node's setup does not explain, because opening the directory reports them.
///
/// # Errors
/// Fails if the directory holds the data of another product or role, or is not writable.
pub fn check_data_directory(
    directory: &Path,
    role: DirectoryRole,
) -> Result<(), UnusableDirectory> {
    // The contents come first, so that the operator is not told to make foreign data writable.
    contents::check(directory, role)?;
    access::check(directory, role)
}

/// Returns whether an entry belongs to the volume rather than to a program that uses it, as
/// `lost+found`, `.snapshot` and `.zfs` do.
fn belongs_to_volume(name: &str) -> bool {
    name == "lost+found" || name.starts_with('.')
}

/// Returns whether `name` has the form `<topic>-<partition>`.
fn is_partition_name(name: &str) -> bool {
    name.rsplit_once('-')
        .is_some_and(|(_, partition)| partition.parse::<u32>().is_ok())
}
