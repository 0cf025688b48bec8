//! The paths of the controller's and the inter-node listener, as axum routes and as builders.
//!
//! The client listener's paths are those of the REST APIs it speaks and stand with its router.

/// Quorum, voters, lag: `GET`.
pub const QUORUM: &str = "/v1/quorum";
/// Have another controller lead: `POST`.
pub const QUORUM_TRANSFER: &str = "/v1/quorum/transfer";
/// Make a controller a voter: `POST`.
pub const QUORUM_ADD: &str = "/v1/quorum/add";
/// Take a voter out of the quorum: `POST`.
pub const QUORUM_REMOVE: &str = "/v1/quorum/remove";
/// Who this node is: `GET`.
pub const CLUSTER: &str = "/v1/cluster";
/// First start of a quorum: `GET` and `POST`.
pub const BOOTSTRAP: &str = "/v1/bootstrap";
/// The registered brokers: `GET`; register one: `POST`.
pub const BROKERS: &str = "/v1/brokers";
/// Have the cluster forget a broker that is stopped and empty: `POST`.
pub const BROKER_REMOVE: &str = "/v1/brokers/remove";
/// A broker says that it lives: `POST`.
pub const BROKER_HEARTBEAT: &str = "/v1/brokers/heartbeat";
/// A response that never ends while both sides live: `GET`.
pub const BROKER_SESSION: &str = "/v1/brokers/{broker_id}/session";
/// ISR changes: `POST`.
pub const ALTER_PARTITIONS: &str = "/v1/partitions/alter";
/// The cluster's level, and what each node knows: `GET`; switch to another level: `POST`.
pub const FEATURES: &str = "/v1/features";
/// A block of ids for idempotent producers: `POST`.
pub const PRODUCER_IDS: &str = "/v1/producer-ids";
/// List: `GET`; create: `POST`.
pub const TOPICS: &str = "/v1/topics";
/// Describe: `GET`; delete: `DELETE`.
pub const TOPIC: &str = "/v1/topics/{topic}";
/// Change settings: `POST`.
pub const TOPIC_CONFIGS: &str = "/v1/topics/{topic}/configs";
/// Add partitions: `POST`.
pub const TOPIC_PARTITIONS: &str = "/v1/topics/{topic}/partitions";
/// Move the replicas of partitions to other brokers: `POST`.
pub const REASSIGNMENTS: &str = "/v1/reassignments";
/// Give leaderships back to the preferred replicas, or to whoever is left: `POST`.
pub const LEADERS: &str = "/v1/leaders";
/// How partitions would best be shared out over the brokers: `GET` by clients, `POST` by a broker that
/// knows their sizes.
pub const REBALANCE: &str = "/v1/rebalance";
/// Change what brokers are told while they run: `POST`.
pub const BROKER_CONFIGS: &str = "/v1/broker-configs";
/// The metadata log, a long poll: `GET`.
pub const METADATA_LOG: &str = "/v1/metadata/log";
/// The image as records: `GET`.
pub const METADATA_SNAPSHOT: &str = "/v1/metadata/snapshot";
/// The image as a tree: `GET`.
pub const METADATA_TREE: &str = "/v1/metadata/get";
/// A part of the tree: `GET`.
pub const METADATA_GET: &str = "/v1/metadata/get/{*path}";

/// A follower opens its stream of fetches at a leader: `GET`, with an upgrade.
pub const REPLICA_FETCH: &str = "/v1/replica/fetch";
/// How large a broker's replicas are of partitions that are being moved: `GET`.
pub const MOVING_REPLICAS: &str = "/v1/replica/moving";
/// The largest replicas of a broker: `GET`.
pub const LARGE_REPLICAS: &str = "/v1/replica/large";
/// How far a broker's replicas of some partitions go: `POST`.
pub const REPLICA_ENDS: &str = "/v1/replica/ends";
/// A leader asks a follower whether it knows of a later leader: `GET`.
pub const REPLICA_LEADERSHIPS: &str = "/v1/replica/leaderships";
/// A broker appends a client's batches at the leader: `POST`, record batches.
pub const PARTITION_APPEND: &str = "/v1/partitions/{topic_id}/{partition}/append";
/// A broker opens its stream of small appends: `GET`, with an upgrade.
pub const APPEND_STREAM: &str = "/v1/append-stream";
/// A broker reads for a client at the leader: `GET`, record batches.
pub const PARTITION_READ: &str = "/v1/partitions/{topic_id}/{partition}/read";
/// A broker asks the leader for a partition's offsets, and where a time lies: `GET`.
pub const PARTITION_OFFSETS: &str = "/v1/partitions/{topic_id}/{partition}/offsets";
/// A broker has the leader delete the oldest records: `POST`.
pub const PARTITION_DELETE_RECORDS: &str = "/v1/partitions/{topic_id}/{partition}/trim";
/// A partition's leader asks the coordinator of a transaction whether the partition is part of it: `POST`.
pub const TRANSACTION_PARTITION: &str = "/v1/transactions/partition";
/// Below it stand the client listener's paths of consumers and groups, for the broker that coordinates
/// the group.
pub const COORDINATOR: &str = "/v1/coordinator";
/// The groups that a broker coordinates: `GET`.
pub const COORDINATED_GROUPS: &str = "/v1/coordinated-groups";
/// A broker asks what stands in the file of another one: `GET`.
pub const FILE_SETTINGS: &str = "/v1/file-settings";

/// Alive: `GET`, on every listener.
pub const HEALTHZ: &str = "/healthz";
/// Ready, or the reasons why not: `GET`, on every listener.
pub const READYZ: &str = "/readyz";
/// The current problems of one broker: `GET`, on both listeners of a broker.
pub const PROBLEMS: &str = "/v1/problems";
/// The current problems of all brokers in service: `GET`, on the client listener.
pub const BROKER_PROBLEMS: &str = "/v1/brokers/problems";
/// Prometheus text: `GET`, on every listener.
pub const METRICS: &str = "/metrics";

/// Fills the `{…}` parts of a path, in order. Parts are ids and legal topic names, which need no
/// escaping.
pub fn fill(path: &str, parts: &[&dyn std::fmt::Display]) -> String {
    let mut filled = String::with_capacity(path.len() + 32);
    let mut parts = parts.iter();
    for (place, piece) in path.split('/').enumerate() {
        if place > 0 {
            filled.push('/');
        }
        match (piece.starts_with('{'), parts.as_slice().first()) {
            (true, Some(part)) => {
                filled.push_str(&part.to_string());
                parts.next();
            }
            _ => filled.push_str(piece),
        }
    }
    filled
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_fill_in_order() {
        assert_eq!(
            fill(PARTITION_READ, &[&"abc", &7]),
            "/v1/partitions/abc/7/read"
        );
        assert_eq!(fill(TOPICS, &[]), "/v1/topics");
    }
}
