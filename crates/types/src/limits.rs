//! Limits that all nodes of a cluster share. The limits of a single process are in its
//! configuration.

/// The maximum length of a topic name in bytes. Kafka uses 249 so that directory names fit in 255
/// bytes.
pub const TOPIC_NAME_LENGTH_MAX: usize = 249;

/// Largest body of an HTTP request from a client, in bytes: 8 MiB. A produce request may be larger if its topic's
/// `max.message.bytes` requires it.
pub const REQUEST_BODY_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The maximum number of records in one produce request.
pub const REQUEST_RECORDS_MAX: usize = 10_000;

/// Largest record batch, in bytes, its 61-byte header included. A higher `max.message.bytes` counts as this value.
pub const BATCH_BYTES_MAX: usize = 128 * 1024 * 1024;

/// The default of `max.message.bytes`. It is also the largest batch that brokers of `metadata.version` 2 can read.
pub const BATCH_BYTES_DEFAULT: usize = 9 * 1024 * 1024;

/// Largest size of the records of one batch after decompression. They always fit an uncompressed batch, so the log
/// cleaner can rewrite every batch that a leader accepted.
pub const DECOMPRESSED_BYTES_MAX: usize = BATCH_BYTES_MAX - 61;

/// Most headers on a record that is produced over HTTP.
pub const RECORD_HEADERS_MAX: usize = 1_000;

/// Most headers on a stored record. An empty header takes two bytes in a batch but tens of bytes in a reader.
pub const STORED_HEADERS_MAX: usize = 100_000;

/// The maximum number of partitions in one topic.
pub const TOPIC_PARTITIONS_MAX: u32 = 10_000;

/// The maximum number of replicas of one partition.
pub const REPLICATION_FACTOR_MAX: u16 = 100;

/// The maximum number of metadata records in one entry of the metadata log (Kafka's limit for an
/// atomic batch).
pub const METADATA_ENTRY_RECORDS_MAX: usize = 20_000;

/// The maximum size of a proposed entry of the metadata log in bytes.
pub const METADATA_ENTRY_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The maximum time that a client may request for a long poll, in milliseconds.
pub const LONG_POLL_MS_MAX: u64 = 60_000;

/// The maximum bytes of records in the response to one read. The first batch is always returned
/// whole.
pub const READ_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The maximum bytes of records in one response to a follower's fetch.
pub const REPLICA_FETCH_BYTES_MAX: usize = 10 * 1024 * 1024;

/// The maximum bytes of one partition in one response to a follower's fetch.
pub const REPLICA_FETCH_PARTITION_BYTES_MAX: usize = 1024 * 1024;

/// The maximum number of replicas that one heartbeat reports as damaged, as restored, or as out of
/// disk space. Each list takes about 70 KB of JSON. Later heartbeats report the rest.
pub const REPLICAS_REPORTED_MAX: usize = 1_000;

/// The maximum number of salvaged replicas that one heartbeat reports. Later heartbeats report the rest.
pub const SALVAGES_REPORTED_MAX: usize = 32;

/// The maximum number of ranges in the lost offsets of one partition. Beyond it, the nearest ranges are joined.
pub const LOST_RANGES_MAX: usize = 64;

/// The maximum number of partitions that one heartbeat reports as recently written. The limit keeps
/// the election of their new leaders a small metadata change.
pub const WRITTEN_REPORTED_MAX: usize = 500;

/// The maximum length of a subject name in bytes. It leaves room for a topic name and a record name.
pub const SUBJECT_NAME_BYTES_MAX: usize = 1_024;

/// The maximum size of the schema registry in bytes. Every node holds the whole registry in memory.
pub const SCHEMA_REGISTRY_BYTES_MAX: usize = 256 * 1024 * 1024;

/// The highest schema id that can be imported. It leaves ids for the schemas that are registered later.
pub const IMPORTED_SCHEMA_ID_MAX: i32 = 2_000_000_000;
