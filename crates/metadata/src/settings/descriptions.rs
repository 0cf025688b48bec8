//! One-sentence descriptions of the settings, which tools display next to the value.

use super::{general_name, topic_setting, topic_setting_by_cluster_name};

/// Returns the description of a topic setting, topic default, broker setting or group setting.
pub fn description(name: &str) -> Option<&'static str> {
    let name = general_name(name);
    if let Some(setting) = topic_setting(name).or_else(|| topic_setting_by_cluster_name(name)) {
        return Some(setting.description);
    }
    let entry = DESCRIPTIONS.iter().find(|(setting, _)| *setting == name);
    entry.map(|(_, text)| *text)
}

#[rustfmt::skip]
const DESCRIPTIONS: &[(&str, &str)] = &[
    // Client metrics subscriptions.
    ("interval.ms", "How often the matching clients push their metrics."),
    ("match", "Patterns that a client must all match, each as attribute=pattern."),
    ("metrics", "Prefixes of the metrics that the matching clients push, or * for all."),
    // Dynamic broker settings.
    ("cordoned.log.dirs", "Log directories that are not assigned new replicas."),
    ("default.replication.factor", "Replication factor of a new topic, if none is specified."),
    ("follower.replication.throttled.rate", "Maximum bytes per second that a broker fetches for replicas that a reassignment adds to \
         it."),
    ("leader.replication.throttled.rate", "Maximum bytes per second that a broker sends to replicas that a reassignment adds to \
         other brokers."),
    ("log.cleaner.backoff.ms", "Time that the log cleaner sleeps when no log needs compaction."),
    ("log.cleaner.io.max.bytes.per.second", "Maximum bytes per second that compaction reads and writes."),
    ("delete.topic.grace.ms", "How long a deleted topic can be restored; 0 makes every deletion permanent."),
    ("replica.alter.log.dirs.io.max.bytes.per.second", "Maximum bytes per second that a broker copies between its log directories."),
    ("self.healing.broker.timeout.ms", "Time without a heartbeat after which a broker counts as lost, and its replicas are restored elsewhere."),
    ("self.healing.interval.ms", "Time between two examinations of the cluster by self-healing."),
    ("self.healing.mode", "Whether the controller moves replicas and leaders by itself (auto), only reports the moves (suggest), or does neither (off)."),
    ("num.partitions", "Number of partitions of a new topic, if none is specified."),
    ("producer.id.expiration.ms", "Time after which an idle producer id or idempotency key expires."),
    // Static broker settings, which are read from the configuration file.
    ("advertised.listeners.client", "The address advertised to HTTP clients."),
    ("advertised.listeners.inter_node", "The address advertised to other nodes."),
    ("advertised.listeners.kafka", "The address advertised to Kafka clients."),
    ("allow_insecure", "Whether the broker may listen on non-loopback addresses."),
    ("auto.create.topics.enable", "Whether a topic is created automatically when a Kafka client requests it."),
    ("broker.heartbeat.interval.ms", "How often the broker sends heartbeats to the controllers."),
    ("broker.rack", "The rack of the broker: replicas are spread over racks."),
    ("broker.session.timeout.ms", "Time without a heartbeat after which the controllers fence the broker."),
    ("consumer.instance.timeout.ms", "Time after which an idle HTTP consumer is deleted."),
    ("cluster.id", "The id of the only cluster that the broker joins."),
    ("connections.max.idle.ms", "Time after which an idle Kafka connection is closed; -1 for never."),
    ("controlled.shutdown.timeout.ms", "Maximum time to wait for leadership transfers when the broker shuts down."),
    ("controller.quorum.bootstrap.servers", "Controllers that the broker connects to first."),
    ("delete.topic.enable", "Whether topics can be deleted."),
    ("fetch.max.bytes", "Maximum size of the records in the response to a Kafka consumer. The first batch may exceed it."),
    ("fetch.zero.copy.enable", "Whether recently verified records are sent to plaintext Kafka consumers with sendfile."),
    ("group.consumer.heartbeat.interval.ms", "Heartbeat interval for group members that use the consumer protocol."),
    ("group.consumer.migration.policy", "Directions in which a group that has members may change between the classic and the \
         consumer protocol."),
    ("group.consumer.session.timeout.ms", "Time without a heartbeat after which a member that uses the consumer protocol is \
         removed from its group."),
    ("group.initial.rebalance.delay.ms", "How long the first rebalance of a new group waits for more members."),
    ("group.max.session.timeout.ms", "Maximum session.timeout.ms that a member may request."),
    ("group.max.size", "Maximum number of members in a group."),
    ("group.min.session.timeout.ms", "Minimum session.timeout.ms that a member may request."),
    ("group.share.max.share.sessions", "Maximum number of share sessions on the broker."),
    ("group.share.max.size", "Maximum number of Kafka clients in a share group."),
    ("group.streams.max.size", "Maximum number of members in a streams group."),
    ("http.allowed.hosts", "Additional host names that browsers may use to reach the HTTP listeners."),
    ("http.allowed.origins", "Origins whose web pages may use the HTTP API."),
    ("initial.broker.registration.timeout.ms", "How long a previous incarnation of the broker may block its registration."),
    ("listeners.client", "Where the broker listens for HTTP clients."),
    ("listeners.inter_node", "Where the broker listens for other nodes."),
    ("listeners.kafka", "Where the broker listens for Kafka clients."),
    ("log.cache.bytes", "Memory for the latest batches of all logs, which are read without the disk."),
    ("log.cache.files", "Number of files of inactive segments that stay open."),
    ("log.cleaner.dedupe.buffer.size", "Memory for deduplicating keys during log compaction."),
    ("log.cleaner.enable", "Whether topics with cleanup.policy=compact are compacted."),
    ("log.cleaner.io.buffer.size", "Bytes that compaction reads or writes at once."),
    ("log.cleaner.threads", "Number of log compaction threads."),
    ("log.dir.min.free.percent", "Share of free space below which a log directory is reported and avoided; 0 disables this."),
    ("log.dirs", "The directories with the broker's data."),
    ("log.initial.task.delay.ms", "Delay between startup and the first retention check."),
    ("log.journal.bytes", "Size of the flush journal of each log directory; 0 for none."),
    ("log.retention.check.interval.ms", "Interval between retention checks."),
    ("log.scrub.interval.ms", "Period within which every closed segment is verified once."),
    ("log.scrub.io.max.bytes.per.second", "Maximum bytes per second read to verify segments."),
    ("logging.format", "The format of the broker's own log: text or json."),
    ("logging.level", "The level of the broker's own log."),
    ("background.threads", "Has no effect: it sizes a thread pool of Kafka. See num.network.threads."),
    ("num.io.threads", "Has no effect: it sizes a thread pool of Kafka. See num.network.threads."),
    ("num.replica.fetchers", "Has no effect: it sizes a thread pool of Kafka. See replica.fetch.shards."),
    ("replica.socket.receive.buffer.bytes", "The receive buffer of connections to other brokers; -1 lets the kernel size it."),
    ("socket.receive.buffer.bytes", "The receive buffer of accepted connections; -1 lets the kernel size it."),
    ("socket.send.buffer.bytes", "The send buffer of accepted connections; -1 lets the kernel size it."),
    ("max.connections", "Maximum number of connections per listener."),
    ("node.id", "The id of the broker."),
    ("num.network.threads", "Number of threads that serve connections and own partitions."),
    ("num.recovery.threads.per.data.dir", "Number of logs per log directory that are opened concurrently."),
    ("offset.metadata.max.bytes", "Maximum size of the metadata string of a committed offset."),
    ("offsets.retention.check.interval.ms", "Interval between checks for expired offsets."),
    ("offsets.retention.minutes", "How long offsets are kept after the last member has left the group."),
    ("offsets.topic.num.partitions", "Number of partitions with which __consumer_offsets is created."),
    ("offsets.topic.replication.factor", "Replication factor of __consumer_offsets; if the topic has fewer replicas, more are \
         added as brokers join."),
    ("offsets.topic.segment.bytes", "Segment size with which __consumer_offsets is created."),
    ("producer.state.max.bytes", "Maximum memory for the producer ids and idempotency keys of all partitions."),
    ("queued.append.max.bytes", "Maximum bytes of records awaiting acknowledgement."),
    ("queued.max.request.bytes", "Maximum bytes of requests held in memory."),
    ("queued.max.response.bytes", "Maximum bytes of records waiting to be read by clients."),
    ("remote.log.backup.all.topics", "Whether the backup also has the records of topics that are neither tiered nor compacted."),
    ("remote.log.backup.interval.ms", "How often metadata and the offsets of groups are saved in the bucket."),
    ("remote.log.backup.retention.ms", "How far back a restore can go, and hence how long deleted records stay in the bucket."),
    ("remote.log.cache.bytes", "Memory for reads from the bucket."),
    ("remote.log.manager.copy.max.bytes.per.second", "Limit on the rate at which a broker uploads records to the bucket."),
    ("remote.log.manager.fetch.max.bytes.per.second", "Limit on the rate at which a broker downloads records for readers."),
    ("remote.log.manager.task.interval.ms", "How often a leader checks whether it must upload or delete segments."),
    ("remote.log.restore.url", "Another cluster's prefix, from which this cluster may restore."),
    ("remote.log.storage.system.enable", "Kafka's switch for tiered storage; it must agree with remote.log.storage.url."),
    ("remote.log.storage.url", "The prefix in an object store for tiered topics and the backup, such as s3://BUCKET/PREFIX."),
    ("remote.log.upload.interval.ms", "How long a committed record may await its upload and a checkpoint."),
    ("replica.fetch.shards", "Number of shards that replicate from each leader in parallel."),
    ("replica.fetch.wait.max.ms", "How long a follower's fetch waits for records."),
    ("replica.lag.bytes.max", "How many bytes an in-sync replica may lag before appends wait for it."),
    ("replica.lag.time.max.ms", "How long a replica may lag before it is removed from the ISR."),
    ("replica.selector.class", "With Kafka's RackAwareReplicaSelector, consumers read from a replica in their client.rack."),
    ("replica.straggler.detection.enable", "Whether slow and silent replicas leave the ISR within seconds."),
    ("request.timeout.ms", "Maximum time that a produce or admin request waits."),
    ("rest.compat", "The REST proxy implementation that the v2 API is compatible with."),
    ("telemetry.default.interval.ms", "How often clients push their latency and errors without a subscription; 0 for never."),
    ("telemetry.max.bytes", "Maximum size of the metrics that a client pushes, before and after decompression."),
    ("transaction.max.timeout.ms", "Maximum transaction.timeout.ms that a producer may request."),
    ("transaction.state.log.num.partitions", "Number of partitions with which __transaction_state is created."),
    ("transaction.state.log.replication.factor", "Replication factor of __transaction_state; if the topic has fewer replicas, more are \
         added as brokers join."),
    ("transaction.state.log.segment.bytes", "Segment size with which __transaction_state is created."),
    ("transactional.id.expiration.ms", "Time after which an unused transactional id expires."),
    // Security settings.
    ("allow.everyone.if.no.acl.found", "Whether a resource that no ACL covers is open to every principal."),
    ("audit.log", "Where the audit log is written: stdout, off or a file."),
    ("authorizer.class.name", "Kafka's way to enable ACLs; only its StandardAuthorizer is accepted."),
    ("authorizer.mode", "Whether ACLs are ignored (off), only audited (report) or applied (enforce)."),
    ("bootstrap.admin.password", "The password with which bootstrap.admin.user is created."),
    ("bootstrap.admin.password.file", "A file with the password with which bootstrap.admin.user is created."),
    ("bootstrap.admin.user", "A super user that the broker creates if it does not exist."),
    ("connection.failed.authentication.delay.ms", "Delay of the response to a failed login."),
    ("connections.max.reauth.ms", "Time after which a Kafka client must log in again; 0 for never."),
    ("delegation.token.expiry.check.interval.ms", "Interval at which expired delegation tokens are removed."),
    ("delegation.token.expiry.time.ms", "Time for which a new or renewed delegation token is valid."),
    ("delegation.token.max.lifetime.ms", "Time after its creation beyond which a delegation token cannot be renewed."),
    ("delegation.token.secret.key", "The key from which the secrets of delegation tokens are derived; without it, they are off."),
    ("http.authentication", "The login schemes of an HTTP listener: none, or a list of basic and bearer."),
    ("listener.security.protocol.map", "The security protocol of each named listener."),
    ("max.connections.per.ip", "Maximum number of client connections from one IP address."),
    ("max.connections.per.ip.overrides", "Hosts that have their own connection limits, as a list of host:limit."),
    ("sasl.enabled.mechanisms", "The mechanisms that a SASL listener accepts."),
    ("sasl.jaas.config", "The users that may log in with PLAIN, and their passwords; or the keytab for GSSAPI."),
    ("sasl.kerberos.keytab", "The file with the keys of the broker's Kerberos principal."),
    ("sasl.kerberos.principal", "The broker's Kerberos principal, such as kafka/host@REALM."),
    ("sasl.kerberos.principal.to.local.rules", "The rules that derive a user name from a client's Kerberos principal."),
    ("sasl.oauthbearer.clock.skew.seconds", "The tolerance with which the times in a token are checked."),
    ("sasl.oauthbearer.expected.audience", "The audiences of which a token must name at least one."),
    ("sasl.oauthbearer.expected.issuer", "The issuer that a token must name."),
    ("sasl.oauthbearer.jwks.endpoint.ca.location", "A PEM, JKS or PKCS#12 file with the authorities of the server from which the keys are fetched."),
    ("sasl.oauthbearer.jwks.endpoint.ca.password", "The password of that file, if it is a JKS or PKCS#12 store."),
    ("sasl.oauthbearer.jwks.endpoint.refresh.ms", "Interval between fetches of the keys that sign tokens."),
    ("sasl.oauthbearer.jwks.endpoint.token.location", "A file with a bearer token for the server from which the keys are fetched."),
    ("sasl.oauthbearer.jwks.endpoint.url", "The URL of the keys that sign tokens."),
    ("sasl.oauthbearer.sub.claim.name", "The claim of a token that contains the user's name."),
    ("sasl.server.max.receive.size", "Maximum size of a request before the login, in bytes."),
    ("scoped.token.max.lifetime.ms", "The longest lifetime of a new scoped token. By default it is 10 years, or that of delegation tokens after a login with a provider's token."),
    ("security.inter.broker.protocol", "Whether nodes connect to each other with mutual TLS (SSL) or in PLAINTEXT."),
    ("ssl.allow.plaintext", "Whether a TLS port also accepts anonymous plaintext connections, during a migration."),
    ("ssl.cipher.suites", "The cipher suites that are accepted, in order of preference."),
    ("ssl.client.auth", "Whether a client certificate is required, requested or ignored (none)."),
    ("ssl.enabled.protocols", "The TLS versions that are accepted."),
    ("ssl.key.password", "The password that decrypts the private key."),
    ("ssl.keystore.certificate.chain", "The broker's certificate chain in PEM, instead of a keystore file."),
    ("ssl.keystore.key", "The broker's private key in PEM, instead of a keystore file."),
    ("ssl.keystore.key.location", "A PEM file with the private key, if the keystore has only the certificate chain."),
    ("ssl.keystore.location", "A PEM, JKS or PKCS#12 file with the broker's private key and certificate chain."),
    ("ssl.keystore.password", "The password of a JKS or PKCS#12 keystore."),
    ("ssl.keystore.type", "The format of the keystore: PEM, JKS or PKCS12."),
    ("ssl.principal.mapping.rules", "The rules that derive a user name from the subject of a certificate."),
    ("ssl.truststore.certificates", "The trusted certificate authorities in PEM, instead of a truststore file."),
    ("ssl.truststore.location", "A PEM, JKS or PKCS#12 file with the authorities of node and client certificates."),
    ("ssl.truststore.password", "The password of a JKS or PKCS#12 truststore."),
    ("ssl.truststore.type", "The format of the truststore: PEM, JKS or PKCS12."),
    ("super.users", "The principals that may do everything, regardless of ACLs."),
    // Group settings.
    ("consumer.heartbeat.interval.ms", "Heartbeat interval for the group's members that use the consumer protocol."),
    ("consumer.session.timeout.ms", "Time without a heartbeat after which a member that uses the consumer protocol is removed."),
    ("errors.deadletterqueue.copy.record.enable", "Whether a dead letter contains the original record, or only headers that identify it."),
    ("errors.deadletterqueue.topic.name", "The topic that receives rejected records and those at the delivery limit; empty for none."),
    ("share.auto.offset.reset", "Where the group starts in a partition: earliest, latest or by_duration:PT1H. If it is unset, a partition that an HTTP worker reads first starts at earliest."),
    ("share.delivery.count.limit", "Maximum number of deliveries of a record."),
    ("share.heartbeat.interval.ms", "Interval between the heartbeats of a share consumer."),
    ("share.isolation.level", "Whether the group receives all records (read_uncommitted) or skips aborted and waits for open transactions (read_committed). Unless it is set, HTTP workers read only committed records."),
    ("share.partition.max.record.locks", "Maximum number of records in flight per partition."),
    ("share.record.lock.duration.ms", "How long a worker holds a record before it can be delivered again."),
    ("share.renew.acknowledge.enable", "Whether a worker may extend its lease on a record."),
    ("share.retry.backoff.max.ms", "Maximum delay that the backoff adds before a delivery."),
    ("share.retry.backoff.ms", "Delay before the second delivery of a record; it doubles with each further delivery."),
    ("share.session.timeout.ms", "Time without a heartbeat after which a share consumer is removed from the group."),
    ("streams.acceptable.recovery.lag", "The lag up to which a member treats its copy of a task's state as current."),
    ("streams.assignment.interval.ms", "Minimum time between two assignments of a streams group's tasks."),
    ("streams.assignor.name", "The assignor of a streams group, which is always sticky."),
    ("streams.assignor.offload.enable", "Has no effect: the coordinator always computes the assignment itself."),
    ("streams.heartbeat.interval.ms", "Interval between the heartbeats of a member of a streams group."),
    ("streams.initial.rebalance.delay.ms", "How long the first assignment of an empty streams group waits for more members."),
    ("streams.num.standby.replicas", "Number of further instances that keep a copy of each task's state."),
    ("streams.num.warmup.replicas", "Has no effect, because the sticky assignor uses no warm-up tasks."),
    ("streams.rack.aware.assignment.tags", "The client tags in which the instances that have the state of a task should differ."),
    ("streams.session.timeout.ms", "Time without a heartbeat after which a member of a streams group is removed."),
    ("streams.task.offset.interval.ms", "Interval at which the members of a streams group report how far their local state reaches."),
    // Kafka's names for settings that brokers also report under another name.
    ("advertised.listeners", "The address that Kafka clients are given; see advertised.listeners.kafka."),
    ("broker.id", "Another name for node.id."),
    ("controller.quorum.voters", "Another name for controller.quorum.bootstrap.servers."),
    ("listeners", "The address on which the broker accepts Kafka clients; see listeners.kafka."),
    ("log.dir", "Another name for log.dirs."),
    ("log.retention.hours", "The default retention time in hours; log.retention.ms takes precedence."),
    ("log.retention.minutes", "The default retention time in minutes; log.retention.ms takes precedence."),
    ("log.roll.hours", "The default maximum age of a segment in hours; log.roll.ms takes precedence."),
    ("log.roll.jitter.hours", "The default segment roll jitter in hours; log.roll.jitter.ms takes precedence."),
    ("process.roles", "The role of this process, which is always broker."),
    ("transaction.state.log.min.isr", "The minimum number of in-sync replicas for a write to __transaction_state."),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::{STATIC_BROKER_SETTINGS, TOPIC_SETTINGS, broker_settings};

    #[test]
    fn setting_for_one_listener_has_the_general_description() {
        let general = description("ssl.client.auth").unwrap();
        let prefixed = description("listener.name.https.ssl.client.auth");
        assert_eq!(prefixed, Some(general));
    }

    #[test]
    fn every_setting_is_described_once() {
        let topic_setting_names = TOPIC_SETTINGS.iter().map(|setting| setting.name);
        let broker_setting_names = broker_settings().map(|setting| setting.name);
        let names = topic_setting_names
            .chain(broker_setting_names)
            .chain(STATIC_BROKER_SETTINGS.iter().copied());
        for name in names {
            assert!(description(name).is_some(), "{name} has no description");
        }
        let mut described: Vec<&str> = DESCRIPTIONS.iter().map(|(setting, _)| *setting).collect();
        described.extend(TOPIC_SETTINGS.iter().map(|setting| setting.name));
        described.sort_unstable();
        assert!(described.windows(2).all(|pair| pair[0] != pair[1]));
    }
}
