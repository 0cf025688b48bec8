//! [`OutputFormat`]: the choice between table and JSON output.

/// The format of a command's output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum OutputFormat {
    /// Aligned columns, for people.
    Table,
    /// One JSON value, or one value per line for streamed results.
    Json,
}
