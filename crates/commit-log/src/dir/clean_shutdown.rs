//! `.kafka_cleanshutdown`: the marker that shows every log was closed, stored as
//! `{"version":0,"brokerEpoch":n}`.

use std::io;
use std::path::Path;

use serde_json::{Value, json};
use trimaran_types::BrokerEpoch;

use super::{LogDirError, io_error_at};
use crate::disk::change_error::ChangeError;
use crate::disk::{Disk, atomic_file};

pub(crate) const CLEAN_SHUTDOWN: &str = ".kafka_cleanshutdown";

/// The content of the clean shutdown marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CleanShutdown {
    /// The broker's epoch at shutdown, which it sends with its next registration (KIP-966).
    pub broker_epoch: Option<BrokerEpoch>,
}

fn format(marker: CleanShutdown) -> String {
    let epoch = marker
        .broker_epoch
        .map_or(json!(-1), |epoch| json!(epoch.0));
    json!({ "version": 0, "brokerEpoch": epoch }).to_string()
}

/// A marker takes about 40 bytes. The size is limited because parsed JSON can use many times the
/// memory of its text.
const MARKER_BYTES_MAX: usize = 1024;

/// Parses the marker. Returns `None` if it is corrupt.
pub(crate) fn parse(text: &str) -> Option<CleanShutdown> {
    if text.len() > MARKER_BYTES_MAX {
        return None;
    }
    let value: Value = serde_json::from_str(text).ok()?;
    (value.get("version")?.as_i64()? == 0).then_some(())?;
    let broker_epoch = value
        .get("brokerEpoch")
        .and_then(Value::as_u64)
        .map(BrokerEpoch);
    Some(CleanShutdown { broker_epoch })
}

/// Returns whether a valid marker exists.
pub(crate) fn exists(disk: &dyn Disk, logs_dir: &Path) -> io::Result<bool> {
    let path = logs_dir.join(CLEAN_SHUTDOWN);
    let text = atomic_file::read_text(disk, &path)?;
    Ok(text.as_deref().and_then(parse).is_some())
}

/// Reads the marker and durably removes it. A corrupt marker counts as absent.
pub(super) fn take(disk: &dyn Disk, logs_dir: &Path) -> Result<Option<CleanShutdown>, LogDirError> {
    let path = logs_dir.join(CLEAN_SHUTDOWN);
    let Some(text) = atomic_file::read_text(disk, &path).map_err(io_error_at(&path))? else {
        return Ok(None);
    };
    disk.remove_file(&path).map_err(io_error_at(&path))?;
    disk.sync_dir(logs_dir).map_err(io_error_at(logs_dir))?;
    Ok(parse(&text))
}

/// Writes the marker durably.
pub(super) fn write(
    disk: &dyn Disk,
    logs_dir: &Path,
    marker: CleanShutdown,
) -> Result<(), ChangeError> {
    let path = logs_dir.join(CLEAN_SHUTDOWN);
    atomic_file::replace(disk, &path, format(marker).as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden() {
        let marker = CleanShutdown {
            broker_epoch: Some(BrokerEpoch(42)),
        };
        assert_eq!(format(marker), r#"{"brokerEpoch":42,"version":0}"#);
        assert_eq!(parse(r#"{"version":0,"brokerEpoch":42}"#), Some(marker));
        let without = CleanShutdown { broker_epoch: None };
        assert_eq!(parse(&format(without)), Some(without));
        let long = format!("{}{}", format(marker), " ".repeat(MARKER_BYTES_MAX));
        for damaged in ["", "{}", r#"{"version":1}"#, "x", &long] {
            assert_eq!(parse(damaged), None, "{damaged:?}");
        }
    }
}
