//! [`Limit`]: every limit that rejects or omits something, with its name, effect and remedy.

/// Whom a limit affects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// It rejects only requests of the client that exceeds it, or none. It never degrades health.
    Isolated,
    /// It bounds a resource that clients share, so it also rejects clients that use little of it.
    Shared,
}

macro_rules! limits {
    ($($variant:ident($name:literal, $scope:ident): $effect:literal, $remedy:literal;)*) => {
        /// A limit that rejects or omits something.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Limit {
            $(#[doc = $effect] $variant,)*
        }

        impl Limit {
            /// Every limit.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Returns the name in `trimaran health` and in the docs' tables of limits.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// Returns what happens at the limit.
            pub const fn effect(self) -> &'static str {
                match self { $(Self::$variant => $effect,)* }
            }

            /// Returns what an operator can do.
            pub const fn remedy(self) -> &'static str {
                match self { $(Self::$variant => $remedy,)* }
            }

            pub(crate) const fn scope(self) -> Scope {
                match self { $(Self::$variant => Scope::$scope,)* }
            }
        }
    };
}

limits! {
    Connections("connections", Shared):
        "connections are rejected",
        "close unused connections (`trimaran clients` lists the clients), add brokers, or raise \
         max.connections of a broker and restart it";
    OpenFiles("open-files", Shared):
        "connections are rejected to keep the last file descriptors for other nodes",
        "close unused connections, or restart the node with a higher limit on open files";
    AddressConnections("address-connections", Isolated):
        "connections from one address are rejected",
        "make that client reuse its connections, or raise max.connections.per.ip or its override";
    PeerStreams("peer-streams", Shared):
        "streams from other brokers are rejected",
        "find the peer that keeps opening streams to the inter-node listener, and restart it";
    ProduceStreams("produce-streams", Shared):
        "streaming produce requests are rejected",
        "close idle streams, or spread the producers over more brokers";
    PendingLogins("pending-logins", Shared):
        "logins are rejected because too many wait",
        "make clients reuse their connections; the audit log names those that repeat a wrong password";
    LoginTime("login-time", Isolated):
        "connections are closed because their TLS handshake or login takes too long",
        "check that client, the network to it, and the load of this node";
    RequestHead("request-head", Isolated):
        "HTTP requests with too many or too large headers are rejected",
        "send fewer or smaller headers, and a shorter URL";
    RequestSize("request-size", Isolated):
        "requests are rejected because they are too large",
        "split the request; for large records, raise max.message.bytes of the topic";
    RequestItems("request-items", Isolated):
        "requests with too many records, headers, partitions or names are rejected",
        "split the request, or send fewer items";
    RecordSize("record-size", Isolated):
        "records or batches are rejected because they are too large",
        "send smaller records and batches, or raise max.message.bytes and segment.bytes of the topic";
    ValueSize("value-size", Isolated):
        "requests with a value above its maximum are rejected",
        "send a value within the limit";
    RequestMemory("request-memory", Shared):
        "requests are rejected because others fill the memory for requests",
        "send fewer large requests at once, or raise queued.max.request.bytes";
    ResponseMemory("response-memory", Shared):
        "reads are rejected because unread responses fill their memory",
        "stop the clients that do not read their responses, or raise queued.max.response.bytes";
    UserMemory("user-memory", Isolated):
        "requests of a user that has filled its share of the memory are rejected",
        "send fewer large requests at once and read the responses, or give the broker more memory";
    Quota("quota", Isolated):
        "requests or connections above a quota are rejected",
        "slow the client down, or raise its quota with `trimaran quota`";
    PartitionQueue("partition-queue", Shared):
        "writes are rejected because too many wait for a partition",
        "check the disks and the followers, or spread the writes over more partitions and brokers";
    ReplicaLag("replica-lag", Shared):
        "writes with acks=0 or acks=1 are rejected because an in-sync replica is too far behind",
        "check the disks and the network of the followers, produce more slowly, or raise \
         replica.lag.bytes.max";
    UnflushedBytes("unflushed-bytes", Shared):
        "writes are rejected because the disk does not flush them fast enough",
        "produce more slowly, or add disks or brokers";
    TimeSearches("time-searches", Shared):
        "searches by time are rejected because too many are running",
        "search fewer partitions at once, and check the disk";
    LeaderConfirmations("leader-confirmations", Shared):
        "requests for offsets are rejected because too many leadership confirmations are running",
        "check the controllers with `trimaran quorum`, and request offsets less often";
    FetchSessions("fetch-sessions", Isolated):
        "Kafka consumers get no fetch session, and must list all partitions in each fetch",
        "add brokers, or let each consumer read fewer partitions";
    ShareSessions("share-sessions", Shared):
        "share consumers get no session",
        "close unused share consumers, add brokers, or raise group.share.max.share.sessions";
    GroupMembers("group-members", Isolated):
        "new members of a full group are rejected",
        "run fewer consumers in the group, or raise group.max.size; for other types, group.share.max.size or group.streams.max.size";
    HttpConsumers("http-consumers", Shared):
        "new HTTP consumers are rejected",
        "delete the consumers that are no longer used";
    HttpTransactions("http-transactions", Shared):
        "HTTP transactions are rejected because too many are running or remembered",
        "send fewer and larger transactions";
    Queues("queues", Shared):
        "new queues are rejected",
        "delete the queues that are no longer used; `trimaran queue list` shows them";
    MetricSeries("metric-series", Isolated):
        "/metrics omits some series",
        "delete unused groups, queues and topics, or add brokers; `trimaran group lag` and `trimaran queue \
         describe` show every partition";
    ClientInstances("client-instances", Isolated):
        "the metrics of some clients are forgotten early",
        "make applications reuse their producers and consumers, or add brokers";
    ClientMetrics("client-metrics", Isolated):
        "metrics that a client pushes are rejected or omitted",
        "subscribe to fewer client metrics; if a push is too large, raise telemetry.max.bytes";
    MetricsSubscriptions("metrics-subscriptions", Isolated):
        "new client metrics subscriptions are rejected",
        "delete the subscriptions that are no longer used";
    TopicSize("topic-size", Isolated):
        "topics with too many partitions or replicas are rejected",
        "request fewer partitions or replicas, or use several topics";
    MetadataChange("metadata-change", Isolated):
        "metadata changes that do not fit into one log entry are rejected",
        "change fewer topics, partitions or ACLs in each request";
    MetadataQueue("metadata-queue", Shared):
        "metadata changes are rejected because too many wait",
        "send fewer administrative requests at once, and check the controllers' disks";
    SecurityEntries("security-entries", Shared):
        "new ACLs, users or quotas are rejected",
        "delete those that are no longer used; one prefixed ACL can replace many";
    Tokens("tokens", Isolated):
        "new tokens are rejected",
        "revoke unused tokens, or issue them for a shorter time";
    ConfiguredGroups("configured-groups", Shared):
        "settings for further groups are rejected",
        "unset the settings of groups that are no longer used";
    Mirrors("mirrors", Isolated):
        "new mirrors are rejected",
        "delete the mirrors that are no longer used";
    SchemaSize("schema-size", Isolated):
        "schemas that are too large or too complex are rejected",
        "simplify the schema, or split it into schemas that reference each other";
    SchemaRegistry("schema-registry", Isolated):
        "schemas are rejected because the registry cannot store them",
        "permanently delete the versions that are no longer used";
    SchemaTime("schema-time", Isolated):
        "requests are rejected because applying their schemas takes too long",
        "send smaller batches, or use a simpler schema";
}
