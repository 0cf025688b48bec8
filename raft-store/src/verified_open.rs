//! Opens a database only if it contains all data that was synced.
//!
//! A power failure can leave unsynced records truncated, garbled or with gaps. They were never
//! acknowledged, so recovery may discard them. The same corruption in synced records is data loss,
//! but RocksDB cannot distinguish the two cases.
//!
//! Two sources show how far the log was synced: the synced-end file, which may be stale after a
//! power failure, and the marks in records after the corruption ([`crate::synced_mark`]). The
//! database is first inspected read-only, so a rejected database is left unchanged.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use rocksdb::{DBRecoveryMode, ErrorKind};

use crate::database::Database;
use crate::format::SyncedEnd;
use crate::open_error::OpenError;
use crate::rocks_database::RocksDatabase;
use crate::synced_end_file::SyncedEndFile;
use crate::{record_types, synced_mark};

/// Opens or creates the database in `path`, discarding any torn, unsynced tail of its write-ahead
/// log. `read_end` returns the log end and vote of an open database.
///
/// The log holds the users' credentials, so only the owner may enter the database's directory.
pub(crate) fn open(
    path: &Path,
    read_end: impl Fn(&Database) -> Result<SyncedEnd, OpenError>,
) -> Result<RocksDatabase, OpenError> {
    let database = open_or_create(path, read_end)?;
    // This fails if another user owns the directory, which must not prevent a start.
    if let Err(error) = fs::set_permissions(path, Permissions::from_mode(0o700)) {
        tracing::warn!(
            path = %path.display(),
            %error,
            "cannot restrict the metadata log, which holds the users' credentials, to its owner; \
             make this process's user the owner of the directory"
        );
    }
    Ok(database)
}

fn open_or_create(
    path: &Path,
    read_end: impl Fn(&Database) -> Result<SyncedEnd, OpenError>,
) -> Result<RocksDatabase, OpenError> {
    SyncedEndFile::create_if_new(path)?;
    if let Some(database) = RocksDatabase::create(path)? {
        return Ok(database);
    }
    record_types::replace_recyclable(path)?;
    let Some(recorded) = SyncedEndFile::read(path)? else {
        // Without a synced-end file, only the position of the corruption distinguishes a torn tail
        // from data loss.
        let mode = DBRecoveryMode::TolerateCorruptedTailRecords;
        return Ok(RocksDatabase::open(path, mode)?);
    };
    let (read_only, damage) =
        match RocksDatabase::open_read_only(path, DBRecoveryMode::AbsoluteConsistency) {
            Err(damage) if damage.kind() == ErrorKind::Corruption => (
                RocksDatabase::open_read_only(path, DBRecoveryMode::PointInTime),
                Some(damage),
            ),
            read_only => (read_only, None),
        };
    match read_only {
        Ok(read_only) => {
            let sequence = read_only.db().latest_sequence_number();
            let found = read_end(&Database::Rocks(read_only))?;
            check_no_synced_data_lost(path, found, sequence, &recorded)?;
            if let Some(damage) = damage {
                tracing::warn!(
                    path = %path.display(),
                    %damage,
                    %found,
                    "removed the torn end of the metadata log: a crash interrupted the write \
                     before it was synced or acknowledged"
                );
            }
        }
        // The first startup was interrupted, possibly before the database was fully created.
        Err(_) if recorded == SyncedEnd::default() => {}
        Err(error) => return Err(error.into()),
    }
    Ok(RocksDatabase::open(path, DBRecoveryMode::PointInTime)?)
}

/// Fails if more was synced than the database contains. The database ends at `found`, with RocksDB
/// sequence number `sequence`.
fn check_no_synced_data_lost(
    path: &Path,
    found: SyncedEnd,
    sequence: u64,
    recorded: &SyncedEnd,
) -> Result<(), OpenError> {
    let recorded = if found.is_behind(recorded) {
        recorded.to_string()
    } else if synced_mark::highest(path)? > sequence {
        "more, according to later records in its write-ahead log".to_owned()
    } else {
        return Ok(());
    };
    let found = found.to_string();
    Err(OpenError::LostTail { recorded, found })
}
