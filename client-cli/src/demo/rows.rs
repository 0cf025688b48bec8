//! Loads the demo's records from a file.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use crate::failure::{Failure, Result};
use crate::produce::{ProduceRecord, keyed_values};

/// The field used as the record key, so that each aircraft's flights stay in order.
const KEY_FIELD: &str = "tailnum";

/// Maximum file size. Every row is kept in memory for the comparison.
const FILE_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// Reads the rows of `path`; blank lines are skipped.
pub(super) fn read(path: &Path) -> Result<Vec<ProduceRecord>> {
    let failed = |error: std::io::Error| {
        Failure::failed(format!("cannot read {}: {error}", path.display()))
            .try_next("--data tests/data/flights.ndjson")
    };
    let file = File::open(path).map_err(failed)?;
    if file.metadata().map_err(failed)?.len() > FILE_BYTES_MAX {
        return Err(Failure::failed(format!(
            "{} is larger than {FILE_BYTES_MAX} bytes",
            path.display()
        )));
    }
    let rows = keyed_values(file.take(FILE_BYTES_MAX), KEY_FIELD)
        .map_err(|error| Failure::failed(format!("{}: {error}", path.display())))?;
    if rows.is_empty() {
        return Err(Failure::failed(format!(
            "{} contains no rows",
            path.display()
        )));
    }
    Ok(rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn null_keys_are_accepted_and_invalid_lines_are_reported() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("rows");
        std::fs::write(
            &path,
            "\u{feff}{\"tailnum\":\"N1\"}\r\n\r\n{\"tailnum\":null}\n",
        )
        .unwrap();
        let rows = read(&path).unwrap();
        let keys: Vec<Option<&str>> = rows
            .iter()
            .map(|row| row.key.as_deref().map(|key| key.get()))
            .collect();
        assert_eq!(keys, [Some("\"N1\""), None]);
        std::fs::write(&path, "{\"tailnum\":\"N1\"}\n{}\n").unwrap();
        assert!(read(&path).unwrap_err().message().contains("line 2"));
        std::fs::write(&path, "").unwrap();
        assert!(read(&path).unwrap_err().message().contains("no rows"));
        assert!(read(&directory.path().join("none")).is_err());
    }
}
