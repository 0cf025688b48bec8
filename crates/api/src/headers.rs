//! The names of Trimaran's own HTTP headers and media types.

/// The caller's cluster id. Every request between nodes has it.
pub const CLUSTER_ID: &str = "trimaran-cluster-id";

/// The node that the caller intends to reach (`broker-1`, `controller-2`). Any other node rejects
/// the request.
pub const TARGET_NODE: &str = "trimaran-target-node";

/// Marks a forwarded request. The receiver handles or rejects it, and never forwards it again.
pub const FORWARDED: &str = "trimaran-forwarded";

/// In a controller's response: the active controller as `id@host:port`, if it is known.
pub const CONTROLLER_LEADER: &str = "trimaran-controller-leader";

/// In a controller's response: the responder is the active controller and the only voter. The caller
/// keeps the address that it used, because the voter's configured address may be unusable from there.
/// The value is ignored.
pub const SOLE_VOTER: &str = "trimaran-sole-voter";

/// In the response of a controller that is in contact with its quorum: the voters as `id@host:port`, separated by
/// commas. From `metadata.version` 12.
pub const VOTERS: &str = "trimaran-voters";

/// Marks a coordinator's response to a forwarded read whose body holds records. The value is the
/// consumer's format for the JSON array of a poll, or `stream` for the frames of a stream.
pub const CONSUMED_RECORDS: &str = "trimaran-consumed-records";

/// In a request to a controller: the caller's timeout in milliseconds. The controller rejects a
/// request that it could not start in that time, and never executes it later.
pub const TIMEOUT_MS: &str = "trimaran-timeout-ms";

/// Marks a query to the controllers as linearizable: only a leader confirmed by a majority may
/// respond. The value is ignored.
pub const LINEARIZABLE: &str = "trimaran-linearizable";

/// In a request that a broker makes for a client: the client's context, as MessagePack in URL-safe
/// base64 without padding. A receiver that does not know the header ignores it.
pub const CLIENT_CONTEXT: &str = "trimaran-client-context";

/// In a request for the metadata log or a snapshot: asks for the users' SCRAM credentials, which are
/// blank otherwise. Controllers honour it only for nodes. The value is ignored.
pub const WITH_CREDENTIALS: &str = "trimaran-with-credentials";

/// In a request for the metadata log: the broker has metadata that the controllers have lost. A starting broker sends no
/// heartbeat that could report this. Controllers honour it only for nodes. The value is the broker's id.
pub const LOST_METADATA: &str = "trimaran-lost-metadata";

/// On produce requests: `all` (default, also `-1`), `leader` (also `1`) or `none` (also `0`).
pub const KAFKA_ACKS: &str = "kafka-acks";

/// In a produce request: a key that the client chooses. The same request with the same key is
/// stored once, however often it is sent.
pub const IDEMPOTENCY_KEY: &str = "idempotency-key";

/// In the response to a produce request with [`IDEMPOTENCY_KEY`]: `true` if an earlier request had
/// already stored all the records.
pub const IDEMPOTENT_REPLAYED: &str = "idempotent-replayed";

/// In a response with a partition's records: the offset to request next. It follows everything that
/// the broker scanned, including batches without records to return.
pub const NEXT_OFFSET: &str = "kafka-next-offset";

/// In a response with a partition's records: the epoch of the leader that has read them.
pub const LEADER_EPOCH: &str = "kafka-leader-epoch";

/// In a response with a partition's records: the id of their topic, which a new topic of the same name does not have.
pub const TOPIC_ID: &str = "kafka-topic-id";

/// In a request to the v2 API: the REST proxy whose responses the client expects.
pub const REST_COMPAT: &str = "kafka-rest-compat";

/// MessagePack with field names, the compact form of every message between nodes.
pub const MSGPACK: &str = "application/msgpack";

/// Concatenated record batches in format v2, as stored in the log.
pub const RECORD_BATCHES: &str = "application/vnd.kafka.batch";

/// In the response to a consumer's poll: the token with which the client confirms that it has the records.
pub const CONSUMER_TOKEN: &str = "consumer-token";
