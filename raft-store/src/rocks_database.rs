//! [`RocksDatabase`]: opens the RocksDB database and reads its column families.
//!
//! [`crate::verified_open`] decides how to handle write-ahead log corruption, because a silently
//! shortened log could lose acknowledged entries.

use std::path::Path;

use rocksdb::{
    BlockBasedOptions, Cache, ColumnFamily, ColumnFamilyDescriptor, DB, DBCompressionType,
    DBRecoveryMode, Direction, ErrorKind, IteratorMode, Options, ReadOptions,
};

use crate::database::Family;

const META: &str = "meta";
const LOG: &str = "log";
const SNAPSHOT: &str = "snapshot";

/// Limit on the total write-ahead log size. Without it, rarely flushed small column families would
/// pin log files forever.
const WAL_BYTES_MAX: u64 = 64 * 1024 * 1024;
const BLOCK_CACHE_BYTES: usize = 4 * 1024 * 1024;

/// The open database with its three column families.
pub(crate) struct RocksDatabase {
    db: DB,
}

impl RocksDatabase {
    /// Creates an empty database. Returns `None` and changes nothing if one already exists.
    pub(crate) fn create(path: &Path) -> Result<Option<Self>, rocksdb::Error> {
        let mut options = database_options()?;
        options.set_error_if_exists(true);
        match Self::open_as(path, &mut options) {
            // RocksDB reports this after acquiring the lock, so no other process has the database
            // open.
            Err(error) if error.kind() == ErrorKind::InvalidArgument => Ok(None),
            result => result.map(Some),
        }
    }

    /// Opens the database. `mode` selects how write-ahead log corruption is handled.
    pub(crate) fn open(path: &Path, mode: DBRecoveryMode) -> Result<Self, rocksdb::Error> {
        let mut options = database_options()?;
        options.set_wal_recovery_mode(mode);
        Self::open_as(path, &mut options)
    }

    fn open_as(path: &Path, options: &mut Options) -> Result<Self, rocksdb::Error> {
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let db = DB::open_cf_descriptors(options, path, families())?;
        Ok(Self { db })
    }

    /// Opens the database without modifying anything on disk.
    pub(crate) fn open_read_only(
        path: &Path,
        mode: DBRecoveryMode,
    ) -> Result<Self, rocksdb::Error> {
        let mut options = database_options()?;
        options.set_wal_recovery_mode(mode);
        let db = DB::open_cf_descriptors_read_only(&options, path, families(), false)?;
        Ok(Self { db })
    }

    pub(crate) fn db(&self) -> &DB {
        &self.db
    }

    pub(crate) fn family(&self, family: Family) -> &ColumnFamily {
        let name = match family {
            Family::Meta => META,
            Family::Log => LOG,
            Family::Snapshot => SNAPSHOT,
        };
        self.db
            .cf_handle(name)
            .expect("every family is created when the database is opened")
    }

    /// Visits the keys in `[start, end)` and their values, until `visit` returns false.
    pub(crate) fn walk(
        &self,
        family: Family,
        start: &[u8],
        end: Option<&[u8]>,
        mut visit: impl FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), rocksdb::Error> {
        let mut read = ReadOptions::default();
        read.set_iterate_lower_bound(start.to_vec());
        if let Some(end) = end {
            read.set_iterate_upper_bound(end.to_vec());
        }
        let mode = IteratorMode::From(start, Direction::Forward);
        for item in self.db.iterator_cf_opt(self.family(family), read, mode) {
            let (key, value) = item?;
            if !visit(&key, &value) {
                break;
            }
        }
        Ok(())
    }
}

fn families() -> [ColumnFamilyDescriptor; 4] {
    let cache = Cache::new_lru_cache(BLOCK_CACHE_BYTES);
    [
        (rocksdb::DEFAULT_COLUMN_FAMILY_NAME, 64 * 1024),
        (META, 1024 * 1024),
        (LOG, 8 * 1024 * 1024),
        (SNAPSHOT, 4 * 1024 * 1024),
    ]
    .map(|(name, write_buffer_bytes)| {
        ColumnFamilyDescriptor::new(name, family_options(&cache, write_buffer_bytes))
    })
}

fn database_options() -> Result<Options, rocksdb::Error> {
    // The Rust binding has no setter for this option. RocksDB must not resume automatically after a
    // failed sync, because the first failure is permanent.
    let mut options = Options::default().get_options_from_string("max_bgerror_resume_count=0")?;
    options.set_track_and_verify_wals_in_manifest(true);
    options.set_paranoid_checks(true);
    options.set_max_total_wal_size(WAL_BYTES_MAX);
    options.set_recycle_log_file_num(0);
    options.set_max_background_jobs(2);
    options.set_max_open_files(128);
    // The default starts 15 threads for each column family whenever the database is opened.
    options.set_max_file_opening_threads(1);
    options.set_keep_log_file_num(3);
    options.set_max_log_file_size(1024 * 1024);
    options.set_stats_dump_period_sec(0);
    options.set_bytes_per_sync(1024 * 1024);
    options.set_manifest_preallocation_size(64 * 1024);
    Ok(options)
}

fn family_options(cache: &Cache, write_buffer_bytes: usize) -> Options {
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(cache);
    let mut options = Options::default();
    options.set_block_based_table_factory(&table);
    options.set_write_buffer_size(write_buffer_bytes);
    options.set_max_write_buffer_number(2);
    options.set_compression_type(DBCompressionType::None);
    options
}
