//! The paths of Trimaran's own routes, in axum's route syntax.
//!
//! The paths of the REST proxy APIs are defined with the router of the client listener.

/// `GET` describes the quorum, its voters and their lag.
pub const QUORUM: &str = "/v1/quorum";
/// The query parameter with which a standby controller returns the active controller's view of [`QUORUM`].
pub const ACTIVE_VIEW: (&str, &str) = ("view", "active");
/// `POST` transfers the quorum's leadership to another controller.
pub const QUORUM_TRANSFER: &str = "/v1/quorum/transfer";
/// `POST` adds a controller to the voters.
pub const QUORUM_ADD: &str = "/v1/quorum/add";
/// `POST` removes a voter from the quorum.
pub const QUORUM_REMOVE: &str = "/v1/quorum/remove";
/// `GET` identifies this node and its cluster.
pub const CLUSTER: &str = "/v1/cluster";
/// `GET` and `POST` coordinate the first start of a quorum.
pub const BOOTSTRAP: &str = "/v1/bootstrap";
/// `GET` lists the registered brokers, and `POST` registers one.
pub const BROKERS: &str = "/v1/brokers";
/// `POST` unregisters a broker that is stopped and has no replicas.
pub const BROKER_REMOVE: &str = "/v1/brokers/remove";
/// `POST` sends a broker's heartbeat.
pub const BROKER_HEARTBEAT: &str = "/v1/brokers/heartbeat";
/// `GET` opens a broker's session connection: a response that stays open while both processes run.
pub const BROKER_SESSION: &str = "/v1/brokers/{broker_id}/session";
/// `POST` proposes ISR changes.
pub const ALTER_PARTITIONS: &str = "/v1/partitions/alter";
/// `GET` returns the cluster's feature level and the levels that each node supports. `POST` changes
/// the level.
pub const FEATURES: &str = "/v1/features";
/// `POST` allocates a block of ids for idempotent producers.
pub const PRODUCER_IDS: &str = "/v1/producer-ids";
/// `GET` lists the topics, and `POST` creates one.
pub const TOPICS: &str = "/v1/topics";
/// `GET` describes a topic, and `DELETE` deletes it.
pub const TOPIC: &str = "/v1/topics/{topic}";
/// `POST` changes a topic's settings.
pub const TOPIC_CONFIGS: &str = "/v1/topics/{topic}/configs";
/// `POST` adds partitions to a topic.
pub const TOPIC_PARTITIONS: &str = "/v1/topics/{topic}/partitions";
/// `POST` moves the replicas of partitions to other brokers.
pub const REASSIGNMENTS: &str = "/v1/reassignments";
/// `POST` starts preferred or unclean leader elections.
pub const LEADERS: &str = "/v1/leaders";
/// Computes a plan that balances the partitions across the brokers. Clients use `GET`, and a broker
/// that knows the partitions' sizes uses `POST`.
pub const REBALANCE: &str = "/v1/rebalance";
/// `POST` changes dynamic broker settings.
pub const BROKER_CONFIGS: &str = "/v1/broker-configs";
/// `POST` changes the settings of a group. Only controllers serve it.
pub const GROUP_CONFIGS: &str = "/v1/group-configs";
/// `POST` changes a client metrics subscription. Only controllers serve it.
pub const CLIENT_METRICS_CONFIGS: &str = "/v1/client-metrics-configs";
/// `POST` changes ACLs, users and quotas atomically. Only controllers serve it.
pub const SECURITY: &str = "/v1/security";
/// `POST` changes the schema registry. Only controllers serve it, and only to brokers.
pub const SCHEMAS: &str = "/v1/schemas";
/// `GET` reads the metadata log with a long poll.
pub const METADATA_LOG: &str = "/v1/metadata/log";
/// `GET` returns the metadata image as records.
pub const METADATA_SNAPSHOT: &str = "/v1/metadata/snapshot";
/// `GET` returns the metadata image as a JSON tree.
pub const METADATA_TREE: &str = "/v1/metadata/get";
/// `GET` returns a subtree of the metadata image.
pub const METADATA_GET: &str = "/v1/metadata/get/{*path}";

/// `GET` with an upgrade opens a follower's fetch stream to a leader.
pub const REPLICA_FETCH: &str = "/v1/replica/fetch";
/// `GET` returns the sizes of a broker's replicas that are being reassigned.
pub const MOVING_REPLICAS: &str = "/v1/replica/moving";
/// `GET` returns the largest replicas of a broker.
pub const LARGE_REPLICAS: &str = "/v1/replica/large";
/// `POST` returns the log ends of a broker's replicas of the given partitions.
pub const REPLICA_ENDS: &str = "/v1/replica/ends";
/// `GET` lets a leader check whether a follower knows of a newer leader.
pub const REPLICA_LEADERSHIPS: &str = "/v1/replica/leaderships";
/// `POST` forwards a client's record batches to the partition's leader.
pub const PARTITION_APPEND: &str = "/v1/partitions/{topic_id}/{partition}/append";
/// `GET` with an upgrade opens a broker's stream for forwarding small appends.
pub const APPEND_STREAM: &str = "/v1/append-stream";
/// `GET` upgrades the connection to a stream that multiplexes a broker's reads and offset queries.
pub const READ_STREAM: &str = "/v1/read-stream";
/// `GET` upgrades the connection to a stream that reports the bounds of partitions.
pub const WATCH_STREAM: &str = "/v1/watch-stream";
/// `GET` reads record batches from the partition's leader on behalf of a client.
pub const PARTITION_READ: &str = "/v1/partitions/{topic_id}/{partition}/read";
/// `GET` returns a partition's offsets from its leader, and optionally searches by timestamp.
pub const PARTITION_OFFSETS: &str = "/v1/partitions/{topic_id}/{partition}/offsets";
/// `POST` makes the partition's leader delete the oldest records.
pub const PARTITION_DELETE_RECORDS: &str = "/v1/partitions/{topic_id}/{partition}/trim";
/// `POST` verifies with a transaction's coordinator that a partition is part of the transaction.
/// The partition's leader sends it.
pub const TRANSACTION_PARTITION: &str = "/v1/transactions/partition";
/// `POST` returns those of the given transactions that a broker's coordinators will end.
pub const RUNNING_TRANSACTIONS: &str = "/v1/transactions/running";
/// `POST` returns the markers that only the leader has for a replica that keeps committed records.
pub const MISSING_MARKERS: &str = "/v1/replica/missing-markers";
/// The prefix under which a broker forwards a client's consumer and group requests to the group's
/// coordinator.
pub const COORDINATOR: &str = "/v1/coordinator";
/// `GET` lists the groups that a broker coordinates.
pub const COORDINATED_GROUPS: &str = "/v1/coordinated-groups";
/// `GET` describes the queues that a broker coordinates.
pub const COORDINATED_QUEUES: &str = "/v1/coordinated-queues";
/// `GET` returns the offsets and sizes of the logs that a broker leads.
pub const LEADER_LOGS: &str = "/v1/reports/leader-logs";
/// `GET` returns the offsets and sizes of the logs of one topic that a broker leads.
pub const TOPIC_LEADER_LOGS: &str = "/v1/reports/leader-logs/{topic_id}";
/// `GET` returns a broker's groups with their committed offsets, and the logs that it leads.
pub const GROUP_REPORT: &str = "/v1/reports/groups";
/// `GET` returns a broker's log directories and its recent throughput.
pub const USAGE_REPORT: &str = "/v1/reports/usage";
/// One broker's part of [`TOP`].
pub const TOP_REPORT: &str = "/v1/reports/top";
/// A broker's disk space, replica sizes and traffic, for self-healing.
pub const LOAD_REPORT: &str = "/v1/reports/load";
/// `GET` returns what deleted topics occupy on a broker's nearly full disks.
pub const DELETED_LOGS_REPORT: &str = "/v1/reports/deleted-logs";
/// `POST` returns the clients of a broker that the restoration of a topic affects.
pub const TOPIC_USERS_REPORT: &str = "/v1/reports/topic-users";
/// Stores a transaction marker for a deleted topic, on a controller.
pub const DEFERRED_MARKERS: &str = "/v1/deferred-markers";
/// `GET` returns the settings in a broker's configuration file to another broker.
pub const FILE_SETTINGS: &str = "/v1/file-settings";
/// `POST` returns whether a broker can reach an active controller.
pub const DIAGNOSIS_QUORUM: &str = "/v1/diagnosis/quorum";
/// `POST` returns the controllers' views to a broker that cannot reach an active controller itself.
pub const DIAGNOSIS_VIEWS: &str = "/v1/diagnosis/views";
/// `GET`: the brokers that are fenced in the metadata of the responding broker.
pub const FENCED_BROKERS: &str = "/v1/reports/fenced-brokers";

/// `POST` reports what a mirror of a cluster would copy.
pub const MIRROR_CHECK: &str = "/v1/mirror-check";
/// `GET` lists the mirrors, and `POST` creates one.
pub const MIRRORS: &str = "/v1/mirrors";
/// `GET` describes a mirror, `PATCH` changes it, and `DELETE` deletes it.
pub const MIRROR: &str = "/v1/mirrors/{mirror}";
/// `POST` pauses a mirror.
pub const MIRROR_PAUSE: &str = "/v1/mirrors/{mirror}/pause";
/// `POST` resumes a mirror and its stopped partitions.
pub const MIRROR_RESUME: &str = "/v1/mirrors/{mirror}/resume";
/// `POST` compares the records of a mirror with those of its source.
pub const MIRROR_VERIFY: &str = "/v1/mirrors/{mirror}/verify";
/// `POST` makes mirrored topics writable once they have everything of the source.
pub const MIRROR_PROMOTE: &str = "/v1/mirrors/{mirror}/promote";
/// `POST` makes mirrored topics writable without the source.
pub const MIRROR_FAILOVER: &str = "/v1/mirrors/{mirror}/failover";
/// `POST` makes the topics of a former source follow the cluster that replaced it.
pub const MIRROR_REVERSE: &str = "/v1/mirrors/{mirror}/reverse";
/// `POST` changes the metadata of a mirror. Only controllers serve it, and only to brokers.
pub const MIRROR_CHANGES: &str = "/v1/mirror-changes";
/// `GET` describes the backup in the cluster's bucket.
pub const BACKUP: &str = "/v1/backup";
/// `POST` reads some segments of the backup, and checks their checksums.
pub const BACKUP_VERIFY: &str = "/v1/backup/verify";
/// `GET` lists the checkpoints of the backup, and `POST` requests one.
pub const BACKUP_CHECKPOINTS: &str = "/v1/backup/checkpoints";
/// `POST` has a partition's leader repair its objects.
pub const BACKUP_REPAIR: &str = "/v1/backup/repair";
/// `POST` deletes the objects of topics that only the backup has.
pub const BACKUP_PURGE: &str = "/v1/backup/purge";
/// `POST` runs one broker's part of a checkpoint or a repair, for another broker.
pub const BACKUP_STEPS: &str = "/v1/backup-steps";
/// `POST` performs the next step of a restore from the bucket, and `DELETE` gives the unfinished ones up.
pub const RESTORE: &str = "/v1/restore";
/// `POST` compares restored topics with their originals for a few seconds.
pub const RESTORE_COMPARE: &str = "/v1/restore/compare";
/// `POST` records a tiered partition, or restores a part of a backup. Only controllers serve it, and only
/// to brokers.
pub const REMOTE_CHANGES: &str = "/v1/remote-changes";
/// `GET` returns a broker's progress with all mirrors to another broker.
pub const MIRROR_REPORT: &str = "/v1/reports/mirrors";

/// `GET` returns the health of the cluster. The client listener serves it.
pub const HEALTH: &str = "/v1/health";
/// `GET`: whether the brokers and controllers that the query names can stop together now.
pub const CAN_STOP: &str = "/v1/can-stop";
/// `GET` explains the state of the quorum.
pub const EXPLAIN_QUORUM: &str = "/v1/explain/quorum";
/// `GET` explains the state of a broker.
pub const EXPLAIN_BROKER: &str = "/v1/explain/brokers/{broker}";
/// `GET` explains the state of a partition.
pub const EXPLAIN_PARTITION: &str = "/v1/explain/topics/{topic}/partitions/{partition}";
/// `GET` explains the reassignment of a partition.
pub const EXPLAIN_REASSIGNMENT: &str =
    "/v1/explain/topics/{topic}/partitions/{partition}/reassignment";
/// `GET` returns the lag of a consumer group.
pub const GROUP_LAG: &str = "/v1/groups/{group}/lag";

/// `GET` lists the topics with their sizes and offsets.
pub const SUMMARY_TOPICS: &str = "/v1/summary/topics";
/// `GET` lists the partitions of a topic with their replicas, sizes and offsets.
pub const SUMMARY_TOPIC: &str = "/v1/summary/topics/{topic}";
/// `GET` lists the consumer groups with their lag.
pub const SUMMARY_GROUPS: &str = "/v1/summary/groups";
/// `GET` returns the log directories of all brokers and the cluster's recent throughput.
pub const SUMMARY_BROKERS: &str = "/v1/summary/brokers";
/// The busiest topics, partitions and clients, and the recent slow or rejected requests.
pub const TOP: &str = "/v1/top";
/// The deleted topics that can be restored.
pub const DELETED_TOPICS: &str = "/v1/deleted-topics";
/// The deleted topics of one name. `DELETE` purges them.
pub const DELETED_TOPIC: &str = "/v1/deleted-topics/{topic}";
/// Restores a deleted topic.
pub const UNDELETE_TOPIC: &str = "/v1/deleted-topics/{topic}/undelete";
/// `GET` lists the nodes whose reports a broker or a controller can collect.
pub const SUPPORT_NODES: &str = "/v1/support/nodes";
/// `GET` returns one report of any node. On the inter-node listener, it returns the broker's own.
pub const SUPPORT_REPORT: &str = "/v1/support/report";
/// The log levels of a node.
pub const LOG_LEVELS: &str = "/v1/log-levels";
/// A broker's log directories. `POST` moves a replica between them.
pub const LOG_DIRS: &str = "/v1/brokers/{broker}/log-dirs";
/// `POST` commits or aborts a hanging transaction in one partition. A broker forwards it to the leader.
pub const END_HANGING_TRANSACTION: &str = "/v1/hanging-transactions/end";
/// `POST` scans a topic for the records that match filters.
pub const SEARCH: &str = "/v1/topics/{topic}/search";

/// `POST` stores records, and `GET` reads them from a cursor.
pub const RECORDS: &str = "/v1/topics/{topic}/records";
/// `POST` writes records and commits a consumer's progress atomically.
pub const TRANSACTIONS: &str = "/v1/transactions";
/// `GET` lists the scoped tokens, and `POST` issues one.
pub const TOKENS: &str = "/v1/tokens";
/// `DELETE` revokes a scoped token.
pub const TOKEN: &str = "/v1/tokens/{token_id}";
/// `GET` lists the starting points of the API.
pub const INDEX: &str = "/v1";
/// `GET` lists the consumer groups.
pub const GROUPS: &str = "/v1/groups";
/// `GET` describes a consumer group, and `DELETE` deletes it.
pub const GROUP: &str = "/v1/groups/{group}";
/// `POST` acknowledges a member's records, and leases its next ones.
pub const GROUP_RECEIVE: &str = "/v1/groups/{group}/receive";
/// `POST` commits the records of a receipt.
pub const GROUP_ACKNOWLEDGE: &str = "/v1/groups/{group}/acknowledge";
/// `POST` starts the lease of a receipt again.
pub const GROUP_EXTEND: &str = "/v1/groups/{group}/extend";
/// `POST` gives the records of a receipt back.
pub const GROUP_RELEASE: &str = "/v1/groups/{group}/release";
/// `POST` sets the offsets of a consumer group.
pub const GROUP_SEEK: &str = "/v1/groups/{group}/seek";
/// `GET` lists the queues.
pub const QUEUES: &str = "/v1/queues";
/// `GET` describes a queue, and `DELETE` deletes it.
pub const QUEUE: &str = "/v1/queues/{group}";
/// `POST` leases records.
pub const QUEUE_RECEIVE: &str = "/v1/queues/{group}/receive";
/// `POST` acknowledges leased records.
pub const QUEUE_ACKNOWLEDGE: &str = "/v1/queues/{group}/acknowledge";
/// `POST` extends leases.
pub const QUEUE_EXTEND: &str = "/v1/queues/{group}/extend";
/// `POST` releases leased records for another delivery.
pub const QUEUE_RELEASE: &str = "/v1/queues/{group}/release";
/// `POST` rejects leased records, which become dead letters.
pub const QUEUE_REJECT: &str = "/v1/queues/{group}/reject";
/// `POST` sends dead letters back to their queue.
pub const QUEUE_REDRIVE: &str = "/v1/queues/{group}/redrive";
/// `POST`: moves a queue to another position in a topic.
pub const QUEUE_SEEK: &str = "/v1/queues/{group}/seek";
/// `POST`: gives up a queue's backlog.
pub const QUEUE_PURGE: &str = "/v1/queues/{group}/purge";
/// `GET` returns the settings of a queue, and `PUT` changes some of them.
pub const QUEUE_SETTINGS: &str = "/v1/queues/{group}/settings";

/// `GET` returns the caller's principal.
pub const WHOAMI: &str = "/v1/whoami";
/// `GET` returns whether a principal may perform an operation, and which rule decides.
pub const ACL_CHECK: &str = "/v1/acls/check";
/// `GET` lists the users.
pub const USERS: &str = "/v1/users";
/// `GET` describes a user, `PUT` sets the user's password, and `DELETE` deletes the user.
pub const USER: &str = "/v1/users/{user}";
/// `GET` lists the client quotas, and `POST` changes those of one entity.
pub const QUOTAS: &str = "/v1/quotas";
/// `GET` lists the clients of all brokers. On the inter-node listener, it lists those of one broker.
pub const CLIENTS: &str = "/v1/clients";

/// `GET` reports that the process is alive. Every listener serves it.
pub const HEALTHZ: &str = "/healthz";
/// `GET` reports that the node is ready, or why it is not. Every listener serves it. The query
/// selects a [`Probe`](crate::Probe).
pub const READYZ: &str = "/readyz";
/// `GET` returns the current problems of one broker. Both HTTP listeners of a broker serve it.
pub const PROBLEMS: &str = "/v1/problems";
/// `GET` returns the current problems of all brokers in service. The client listener serves it.
pub const BROKER_PROBLEMS: &str = "/v1/brokers/problems";
/// `GET` returns the metrics in Prometheus' text format. Every listener serves it.
pub const METRICS: &str = "/metrics";

/// Replaces the `{…}` placeholders of `path` with `parts`, in order. The parts are ids and valid
/// topic names, which need no escaping.
pub fn fill(path: &str, parts: &[&dyn std::fmt::Display]) -> String {
    let mut filled = String::with_capacity(path.len() + 32);
    let mut parts = parts.iter();
    for (index, segment) in path.split('/').enumerate() {
        if index > 0 {
            filled.push('/');
        }
        match (segment.starts_with('{'), parts.as_slice().first()) {
            (true, Some(part)) => {
                filled.push_str(&part.to_string());
                parts.next();
            }
            _ => filled.push_str(segment),
        }
    }
    filled
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fill_replaces_placeholders_in_order() {
        assert_eq!(
            fill(PARTITION_READ, &[&"abc", &7]),
            "/v1/partitions/abc/7/read"
        );
        assert_eq!(fill(TOPICS, &[]), "/v1/topics");
    }
}
