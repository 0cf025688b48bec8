//! Bounds that every node of a cluster shares. Bounds of one process live in its configuration.

/// Longest topic name, in bytes (Kafka's `Topic.java`: 249, so that folder names fit in 255).
pub const TOPIC_NAME_LENGTH_MAX: usize = 249;

/// Largest body of an HTTP request from a client, in bytes: 8 MiB. A produce request may be larger if its topic's
/// `max.message.bytes` requires it.
pub const REQUEST_BODY_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Most records in one produce request.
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

/// Most partitions of one topic.
pub const TOPIC_PARTITIONS_MAX: u32 = 10_000;

/// Most replicas of one partition.
pub const REPLICATION_FACTOR_MAX: u16 = 100;

/// Most metadata records in one entry of the metadata log (Kafka's bound on an atomic batch).
pub const METADATA_ENTRY_RECORDS_MAX: usize = 20_000;

/// Largest entry of the metadata log, in bytes, before it is proposed: 8 MiB.
pub const METADATA_ENTRY_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Longest wait that a client may ask of a long poll, in milliseconds.
pub const LONG_POLL_MS_MAX: u64 = 60_000;

/// Most bytes of records that one read answers with; the first batch is always whole.
pub const READ_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Most bytes of records in one answer to a follower's fetch.
pub const REPLICA_FETCH_BYTES_MAX: usize = 10 * 1024 * 1024;

/// Most bytes of one partition in one answer to a follower's fetch.
pub const REPLICA_FETCH_PARTITION_BYTES_MAX: usize = 1024 * 1024;

/// Most replicas that one heartbeat reports as damaged, as restored, and as without free space: some 70 KB
/// of JSON each. The rest follows in the heartbeats after it.
pub const REPLICAS_REPORTED_MAX: usize = 1_000;

/// Most partitions that one heartbeat names as written to: their new leaders are one small change.
pub const WRITTEN_REPORTED_MAX: usize = 500;
