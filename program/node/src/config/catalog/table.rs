//! The rule for every known setting.

use super::Rule::{
    self, Both, Broker, Controller, Convert, Foreign, Only, Reject, Report, ReportUnless, Server,
    Skip,
};

const FALSE: &[&str] = &["false"];
const INT_MAX: &[&str] = &["2147483647"];

/// Each rule with the names of its settings, separated by whitespace. A name that ends in a dot is
/// a prefix. Only families without a fixed list of names have one, because it hides misspellings.
#[rustfmt::skip]
pub(super) const TABLE: &[(Rule, &str)] = &[
    // Settings that Trimaran honours.
    (Server,
        "advertised.listeners allow_insecure broker.id cluster.id controller.listener.names
        controller.quorum.bootstrap.servers controller.quorum.voters inter.broker.listener.name
        listener.security.protocol.map listeners log.dir log.dirs logging.format logging.level
        metadata.log.dir node.id process.roles security.inter.broker.protocol
        config.providers config.providers. controller.quorum.auto.join.enable initial.controllers
        bootstrap.scram."),
    (Both,
        "audit.log broker.session.timeout.ms delete.topic.enable http.allowed.hosts
        ssl.allow.plaintext ssl.enabled.protocols ssl.key.password ssl.keystore.certificate.chain
        ssl.keystore.key ssl.keystore.location ssl.keystore.type ssl.principal.mapping.rules
        ssl.truststore.certificates ssl.truststore.location ssl.truststore.type super.users
        ssl.keystore.key.location ssl.keystore.password ssl.truststore.password ssl.cipher.suites"),
    (Controller,
        "auto.leader.rebalance.enable controller.quorum.election.timeout.ms
        controller.quorum.heartbeat.interval.ms controller.request.timeout.ms initial.self.healing.mode
        leader.imbalance.check.interval.seconds metadata.feed.cache.bytes
        metadata.log.entries.between.snapshots metadata.log.entries.kept"),
    // Listeners and requests.
    (Broker,
        "advertised.listeners.client advertised.listeners.inter_node advertised.listeners.kafka
        consumer.instance.timeout.ms fetch.zero.copy.enable http.allowed.origins
        listeners.client listeners.inter_node
        listeners.kafka max.connections max.connections.per.ip max.connections.per.ip.overrides
        num.network.threads producer.state.max.bytes queued.append.max.bytes queued.max.request.bytes
        queued.max.response.bytes request.timeout.ms rest.compat
        telemetry.default.interval.ms telemetry.max.bytes
        connections.max.idle.ms"),
    // Membership, replication and logs.
    (Broker,
        "auto.create.topics.enable broker.heartbeat.interval.ms broker.rack
        controlled.shutdown.timeout.ms default.replication.factor
        initial.broker.registration.timeout.ms log.cleaner.backoff.ms log.cleaner.dedupe.buffer.size
        log.cleaner.enable log.cleaner.io.buffer.size log.cleaner.io.max.bytes.per.second
        log.cache.bytes log.cache.files replica.fetch.shards
        log.cleaner.threads log.initial.task.delay.ms log.journal.bytes
        log.retention.check.interval.ms log.scrub.interval.ms log.scrub.io.max.bytes.per.second
        num.partitions num.recovery.threads.per.data.dir producer.id.expiration.ms
        replica.fetch.wait.max.ms replica.lag.bytes.max replica.lag.time.max.ms replica.straggler.detection.enable
        delete.topic.grace.ms log.dir.min.free.percent
        self.healing.broker.timeout.ms self.healing.interval.ms self.healing.mode
        remote.log.backup.interval.ms remote.log.cache.bytes remote.log.manager.task.interval.ms
        remote.log.backup.all.topics remote.log.backup.retention.ms remote.log.restore.url
        remote.log.manager.copy.max.bytes.per.second remote.log.manager.fetch.max.bytes.per.second
        remote.log.storage.system.enable remote.log.storage.url remote.log.upload.interval.ms
        replica.selector.class"),
    // Defaults of topics.
    (Broker,
        "compression.gzip.level compression.lz4.level compression.type compression.zstd.level
        log.cleaner.delete.retention.ms log.cleaner.max.compaction.lag.ms
        log.cleaner.min.cleanable.ratio log.cleaner.min.compaction.lag.ms log.cleanup.policy
        log.flush.interval.messages log.flush.interval.ms log.index.interval.bytes
        log.index.size.max.bytes log.local.retention.bytes log.local.retention.ms
        log.message.timestamp.after.max.ms log.message.timestamp.before.max.ms
        log.message.timestamp.type log.preallocate log.remote.copy.lag.bytes log.remote.copy.lag.ms
        log.retention.bytes log.retention.hours log.retention.minutes log.retention.ms
        log.roll.hours log.roll.jitter.hours log.roll.jitter.ms log.roll.ms log.segment.bytes
        log.segment.delete.delay.ms max.decompressed.message.bytes message.max.bytes
        min.insync.replicas unclean.leader.election.enable"),
    // Groups and transactions.
    (Broker,
        "group.consumer.heartbeat.interval.ms group.consumer.migration.policy group.consumer.session.timeout.ms
        group.initial.rebalance.delay.ms group.max.session.timeout.ms group.max.size
        group.min.session.timeout.ms offset.metadata.max.bytes offsets.retention.check.interval.ms
        offsets.retention.minutes offsets.topic.num.partitions offsets.topic.replication.factor
        offsets.topic.segment.bytes transaction.max.timeout.ms transaction.state.log.min.isr
        transaction.state.log.num.partitions transaction.state.log.replication.factor
        transaction.state.log.segment.bytes transactional.id.expiration.ms"),
    // Authentication and authorisation of clients. A controller with TLS always requires
    // certificates, whatever `ssl.client.auth` says.
    (Broker,
        "allow.everyone.if.no.acl.found authorizer.class.name authorizer.mode
        bootstrap.admin.password bootstrap.admin.password.file bootstrap.admin.user
        delegation.token.expiry.check.interval.ms delegation.token.expiry.time.ms
        delegation.token.max.lifetime.ms delegation.token.secret.key scoped.token.max.lifetime.ms
        connection.failed.authentication.delay.ms connections.max.reauth.ms http.authentication
        sasl.enabled.mechanisms sasl.oauthbearer.clock.skew.seconds
        sasl.oauthbearer.expected.audience sasl.oauthbearer.expected.issuer
        sasl.oauthbearer.jwks.endpoint.refresh.ms sasl.oauthbearer.jwks.endpoint.url
        sasl.oauthbearer.sub.claim.name sasl.server.max.receive.size ssl.client.auth
        sasl.oauthbearer.jwks.endpoint.ca.location sasl.oauthbearer.jwks.endpoint.ca.password
        sasl.oauthbearer.jwks.endpoint.token.location
        sasl.kerberos.keytab sasl.kerberos.principal sasl.kerberos.principal.to.local.rules"),

    // Settings whose treatment depends on the value.
    (Convert(super::controlled_shutdown), "controlled.shutdown.enable"),
    (Convert(super::jaas_config), "sasl.jaas.config"),
    (Convert(super::quorum_fetch_timeout), "controller.quorum.fetch.timeout.ms"),
    (Convert(super::rebalance_protocols), "group.coordinator.rebalance.protocols"),
    (Convert(super::server_callback_handler), "sasl.server.callback.handler.class"),
    (Convert(super::socket_buffer),
        "replica.socket.receive.buffer.bytes socket.receive.buffer.bytes socket.send.buffer.bytes"),
    (Convert(super::timestamp_difference), "log.message.timestamp.difference.max.ms"),

    // Settings that only tune Kafka's implementation.
    (Skip("it sizes a thread pool of Kafka; num.network.threads sets the number of worker threads"),
        "background.threads group.consumer.assignor.offload.enable
        group.coordinator.background.threads group.coordinator.threads num.io.threads
        num.replica.alter.log.dirs.threads"),
    (Skip("replica.fetch.shards sets the number of replication streams from each leader"),
        "num.replica.fetchers"),
    (Skip("it sizes a buffer, queue or cache of Kafka; Trimaran has its own memory limits"),
        "delete.records.purgatory.purge.interval.requests
        fetch.purgatory.purge.interval.requests group.coordinator.cached.buffer.max.bytes
        log.cleaner.io.buffer.load.factor max.incremental.fetch.session.cache.slots
        offsets.load.buffer.size
        producer.purgatory.purge.interval.requests queued.max.requests socket.listen.backlog.size
        transaction.state.log.load.buffer.size"),
    (ReportUnless("104857600",
        "requests of up to 129 MiB are accepted, and queued.max.request.bytes limits their memory"),
        "socket.request.max.bytes"),
    (Skip("it tunes Kafka's replica fetchers; Trimaran replicates with its own protocol"),
        "replica.fetch.backoff.ms replica.fetch.max.bytes replica.fetch.min.bytes
        replica.fetch.response.max.bytes replica.socket.timeout.ms"),
    (Skip("it tunes Kafka's metadata quorum; Trimaran's controllers use their own protocol"),
        "controller.quorum.append.linger.ms controller.quorum.election.backoff.max.ms
        controller.quorum.fetch.max.bytes controller.quorum.fetch.snapshot.max.bytes
        controller.quorum.request.timeout.ms controller.quorum.retry.backoff.ms
        controller.socket.timeout.ms metadata.max.idle.interval.ms"),
    (Skip("it tunes Kafka's metadata log; metadata.log.entries.between.snapshots and \
           metadata.log.entries.kept limit Trimaran's"),
        "internal.metadata.delete.delay.millis internal.metadata.log.segment.bytes
        internal.metadata.max.batch.size.in.bytes metadata.log.max.record.bytes.between.snapshots
        metadata.log.max.snapshot.interval.ms metadata.log.segment.bytes metadata.log.segment.ms
        metadata.max.retention.bytes metadata.max.retention.ms"),
    (Skip("it tunes the timing of Kafka's internal tasks, which Trimaran schedules itself"),
        "add.partitions.to.txn.retry.backoff.max.ms add.partitions.to.txn.retry.backoff.ms
        controlled.shutdown.max.retries controlled.shutdown.retry.backoff.ms early.start.listeners
        group.consumer.assignment.interval.ms group.consumer.regex.refresh.interval.ms
        group.coordinator.append.linger.ms log.dir.failure.timeout.ms
        log.flush.offset.checkpoint.interval.ms log.flush.scheduler.interval.ms
        log.flush.start.offset.checkpoint.interval.ms offsets.commit.timeout.ms
        producer.id.expiration.check.interval.ms replica.high.watermark.checkpoint.interval.ms
        sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms
        sasl.oauthbearer.jwks.endpoint.retry.backoff.ms socket.connection.setup.timeout.max.ms
        socket.connection.setup.timeout.ms
        transaction.abort.timed.out.transaction.cleanup.interval.ms
        transaction.remove.expired.transaction.cleanup.interval.ms
        unclean.leader.election.interval.ms"),
    (Skip("it tunes how Kafka samples rates; quotas and throttles apply without it"),
        "alter.log.dirs.replication.quota.window.num
        alter.log.dirs.replication.quota.window.size.seconds controller.quota.window.num
        controller.quota.window.size.seconds quota.window.num quota.window.size.seconds
        replication.quota.window.num replication.quota.window.size.seconds"),
    (Skip("it configures the metrics of the JVM; metrics are in Prometheus format at /metrics"),
        "auto.include.jmx.reporter confluent.consumer.lag.emitter. confluent.metrics.
        confluent.reporters. confluent.support. confluent.telemetry.
        controller.performance.always.log.threshold.ms controller.performance.sample.period.ms
        kafka.csv.metrics. kafka.metrics.polling.interval.secs kafka.metrics.reporters
        metrics.context. metrics.jmx. metrics.num.samples metrics.recording.level
        metrics.sample.window.ms"),
    (Skip("Java plug-ins cannot be loaded; metrics are in Prometheus format at /metrics, and \
        `trimaran clients` shows those that clients push"), "metric.reporters"),
    (Skip("the Kerberos library obtains and renews a node's tickets with its keytab"),
        "sasl.kerberos.kinit.cmd sasl.kerberos.min.time.before.relogin
        sasl.kerberos.ticket.renew.jitter sasl.kerberos.ticket.renew.window.factor"),
    (Skip("the service name is the first component of the node's Kerberos principal"),
        "sasl.kerberos.service.name"),
    (Skip("it only affects how Kafka stores committed offsets"), "offsets.topic.compression.codec"),
    (Skip("it selects a part of the JVM's TLS implementation"),
        "ssl.keymanager.algorithm ssl.secure.random.implementation ssl.trustmanager.algorithm"),
    (Skip("it restricts dynamic updates of keystores; Trimaran reloads changed certificate files"),
        "ssl.allow.dn.changes ssl.allow.san.changes"),
    (Skip("only its empty value has an effect, between nodes whose certificates name no node"),
        "ssl.endpoint.identification.algorithm"),

    // Settings that cannot matter, because Trimaran lacks their feature.
    (Skip("nodes identify themselves with a certificate, or with the credentials in their JAAS entry"),
        "sasl.client.callback.handler.class sasl.login.callback.handler.class sasl.login.class
        sasl.login.connect.timeout.ms sasl.login.read.timeout.ms sasl.login.refresh.buffer.seconds
        sasl.login.refresh.min.period.seconds sasl.login.refresh.window.factor
        sasl.login.refresh.window.jitter sasl.login.retry.backoff.max.ms sasl.login.retry.backoff.ms
        sasl.mechanism.controller.protocol sasl.mechanism.inter.broker.protocol
        sasl.oauthbearer.assertion.algorithm sasl.oauthbearer.assertion.claim.aud
        sasl.oauthbearer.assertion.claim.exp.seconds sasl.oauthbearer.assertion.claim.iss
        sasl.oauthbearer.assertion.claim.jti.include sasl.oauthbearer.assertion.claim.nbf.seconds
        sasl.oauthbearer.assertion.claim.sub sasl.oauthbearer.assertion.file
        sasl.oauthbearer.assertion.private.key.file
        sasl.oauthbearer.assertion.private.key.passphrase sasl.oauthbearer.assertion.template.file
        sasl.oauthbearer.client.credentials.client.id
        sasl.oauthbearer.client.credentials.client.secret sasl.oauthbearer.jwt.retriever.class
        sasl.oauthbearer.scope sasl.oauthbearer.token.endpoint.url"),
    (Skip("the scopes of a token do not affect access"), "sasl.oauthbearer.scope.claim.name"),
    (Report("the settings of consumer groups have Trimaran's fixed bounds"),
        "group.consumer.max.assignment.interval.ms group.consumer.max.heartbeat.interval.ms
        group.consumer.max.session.timeout.ms group.consumer.min.assignment.interval.ms
        group.consumer.min.heartbeat.interval.ms group.consumer.min.session.timeout.ms"),
    (Convert(super::group_default),
        "group.share.delivery.count.limit group.share.heartbeat.interval.ms
        group.share.partition.max.record.locks group.share.record.lock.duration.ms
        group.share.session.timeout.ms"),
    (Report("set the value on the group, within Trimaran's fixed bounds"),
        "group.share.max.delivery.count.limit group.share.max.heartbeat.interval.ms
        group.share.max.partition.max.record.locks group.share.max.record.lock.duration.ms
        group.share.max.session.timeout.ms group.share.min.delivery.count.limit
        group.share.min.heartbeat.interval.ms group.share.min.partition.max.record.locks
        group.share.min.record.lock.duration.ms group.share.min.session.timeout.ms"),
    (Report("create the dead-letter topic under any name, and set it on the group"),
        "errors.deadletterqueue.auto.create.topics.enable
        errors.deadletterqueue.topic.name.prefix"),
    (Skip("it tunes Kafka's implementation of share groups"),
        "group.share.assignment.interval.ms group.share.assignor.offload.enable
        group.share.assignors group.share.dlq.manager.class.name
        group.share.initialize.retry.interval.ms group.share.max.assignment.interval.ms
        group.share.min.assignment.interval.ms
        group.share.persister.class.name share.coordinator.append.linger.ms
        share.coordinator.cached.buffer.max.bytes
        share.coordinator.cold.partition.snapshot.interval.ms share.coordinator.load.buffer.size
        share.coordinator.snapshot.update.records.per.snapshot
        share.coordinator.state.topic.compression.codec share.coordinator.state.topic.min.isr
        share.coordinator.state.topic.num.partitions share.coordinator.state.topic.prune.interval.ms
        share.coordinator.state.topic.replication.factor share.coordinator.state.topic.segment.bytes
        share.coordinator.threads share.coordinator.write.timeout.ms
        share.fetch.purgatory.purge.interval.requests"),
    (Convert(super::bounded_limit), "fetch.max.bytes group.share.max.share.sessions group.share.max.size"),
    (ReportUnless("2000", "Trimaran has its own fixed limit"), "max.request.partition.size.limit"),
    (ReportUnless("true", "share groups are always available"), "group.share.enable"),
    (Convert(super::group_default),
        "group.streams.acceptable.recovery.lag group.streams.assignment.interval.ms
        group.streams.heartbeat.interval.ms group.streams.initial.rebalance.delay.ms
        group.streams.num.standby.replicas group.streams.rack.aware.assignment.tags
        group.streams.session.timeout.ms group.streams.task.offset.interval.ms"),
    (Convert(super::streams_group_size), "group.streams.max.size"),
    (Report("the settings of streams groups have Trimaran's fixed bounds"),
        "group.streams.max.assignment.interval.ms group.streams.max.heartbeat.interval.ms
        group.streams.max.session.timeout.ms group.streams.max.standby.replicas
        group.streams.max.warmup.replicas group.streams.min.assignment.interval.ms
        group.streams.min.heartbeat.interval.ms group.streams.min.session.timeout.ms
        group.streams.min.task.offset.interval.ms"),
    (Skip("it tunes Kafka's implementation of streams groups"),
        "group.streams.assignor.offload.enable group.streams.num.warmup.replicas"),
    (Report("Trimaran cannot load Java plug-ins; streams groups use the sticky assignor"),
        "group.streams.assignors group.streams.topology.description.plugin.class"),
    (Skip("tiered storage needs no plug-in or tuning, only remote.log.storage.url"),
        "confluent.tier. follower.fetch.last.tiered.offset.enable remote.fetch.max.wait.ms
        remote.list.offsets.request.timeout.ms remote.log.index.file.cache.total.size.bytes
        remote.log.index.file.cache.ttl.ms remote.log.manager.copier.thread.pool.size
        remote.log.manager.copy.quota.window.num
        remote.log.manager.copy.quota.window.size.seconds
        remote.log.manager.expiration.thread.pool.size
        remote.log.manager.fetch.quota.window.num remote.log.manager.fetch.quota.window.size.seconds
        remote.log.manager.follower.thread.pool.size
        remote.log.manager.task.retry.backoff.max.ms remote.log.manager.task.retry.backoff.ms
        remote.log.manager.task.retry.jitter remote.log.manager.thread.pool.size
        remote.log.metadata.custom.metadata.max.bytes remote.log.metadata.manager.class.name
        remote.log.metadata.manager.class.path remote.log.metadata.manager.impl.prefix
        remote.log.metadata.manager.listener.name remote.log.reader.max.pending.tasks
        remote.log.reader.threads remote.log.storage.manager.class.name
        remote.log.storage.manager.class.path remote.log.storage.manager.impl.prefix rlmm.config.
        rsm.config."),
    (ReportUnless("false", "there are no unstable APIs or features"),
        "unstable.api.versions.enable unstable.feature.versions.enable"),
    (Skip("it configures a component of Confluent Platform that Trimaran does not have"),
        "confluent.balancer. confluent.cluster.link. confluent.command.topic.replication
        confluent.durability. confluent.license confluent.license.
        confluent.metadata.topic.replication.factor confluent.schema.registry.url
        confluent.security.event.logger.exporter.kafka.topic.replicas
        confluent.topic.replication.factor"),
    (Skip("there is no ZooKeeper"),
        "zookeeper.connection.timeout.ms zookeeper.max.in.flight.requests
        zookeeper.sasl.enabled zookeeper.session.timeout.ms zookeeper.set.acl zookeeper.ssl.
        zookeeper.sync.time.ms"),
    (Skip("Kafka 4 has removed this setting"),
        "broker.id.generation.enable group.coordinator.new.enable inter.broker.protocol.version
        leader.imbalance.per.broker.percentage log.message.downconversion.enable
        log.message.format.version password.encoder. reserved.broker.max.id"),
    (Skip("it is a setting of clients, which Kafka's brokers ignore too"),
        "acks auto.offset.reset bootstrap.servers client.id enable.auto.commit enable.idempotence
        fetch.message.max.bytes group.id max.partition.fetch.bytes max.poll.interval.ms
        max.poll.records max.request.size sasl.mechanism schema.registry.url security.protocol
        session.timeout.ms"),

    // Settings for which Trimaran has one behaviour.
    (Only(INT_MAX, "only one listener's new connections can be limited, with the prefix listener.name.NAME."),
        "max.connection.creation.rate"),
    (Only(INT_MAX, "group.max.size limits the groups of both protocols"),
        "group.consumer.max.size"),
    (Only(&["uniform,range"], "the assignors are always 'uniform', the default, and 'range'"),
        "group.consumer.assignors"),
    (Only(&["-1"], "committed offsets are always written to all in-sync replicas"),
        "offsets.commit.required.acks"),
    (ReportUnless("true", "a partition is always verified to be part of the transaction"),
        "transaction.partition.verification.enable"),
    (ReportUnless("9223372036854775807", "only initial.broker.registration.timeout.ms limits the start"),
        "server.max.startup.time.ms"),
    (Only(FALSE, "two-phase commit is not supported"), "transaction.two.phase.commit.enable"),
    (Only(FALSE, "tiered storage is turned on with remote.log.storage.url"),
        "confluent.tier.enable confluent.tier.feature"),
    (Only(FALSE, "replicas move only when they are reassigned"), "confluent.balancer.enable"),
    (Only(FALSE, "audit.log selects where security events are logged"),
        "confluent.security.event.logger.enable"),
    (Only(FALSE, "metadata cannot be migrated from ZooKeeper"),
        "zookeeper.metadata.migration.enable"),
    (Only(FALSE, "the audience and the issuer of a token are always verified"),
        "sasl.oauthbearer.allow.unverified.audience sasl.oauthbearer.allow.unverified.issuer"),
    (Only(&["TLSv1.3", "TLSv1.2", "TLS"], "ssl.enabled.protocols selects the TLS versions"),
        "ssl.protocol"),
    (Only(&["org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator",
            "org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator"],
          "Java classes cannot be loaded, and the validation of tokens is built in"),
        "sasl.oauthbearer.jwt.validator.class"),
    (Only(&["org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"],
          "Java classes cannot be loaded, so ssl.principal.mapping.rules and \
           sasl.oauthbearer.sub.claim.name determine a client's principal"),
        "principal.builder.class"),

    // Settings that Apache Kafka 4 ignores.
    (Foreign("Kafka 3 has replaced it with listeners=PLAINTEXT://:9092 and \
              advertised.listeners=PLAINTEXT://HOST:9092"),
        "advertised.host.name advertised.port host.name port"),
    (Foreign("Kafka 4 has removed it, and its listener serves clients"), "control.plane.listener.name"),
    (Foreign("quotas are stored in the cluster; use 'trimaran quota set'"),
        "quota.consumer.default quota.producer.default"),
    (Foreign("run 'trimaran topic create', or let clients create the topics"), "create.topics"),
    (Foreign("http.authentication selects how HTTP clients log in"), "authentication.method"),
    (Foreign("ssl.client.auth selects whether clients need a certificate"), "ssl.client.authentication"),
    (Foreign("this feature of Confluent Platform is not supported"), "confluent."),

    // Settings that cannot be honoured.
    (Reject("there is no ZooKeeper; remove this key. A single node then runs its own controller. \
             For several nodes, add CONTROLLER://:9093 to listeners, and these lines:\n  \
             process.roles=broker,controller\n  controller.listener.names=CONTROLLER\n  \
             controller.quorum.voters=1@HOST1:9093,2@HOST2:9093,3@HOST3:9093"),
        "zookeeper.connect"),
    (Reject("Java classes cannot be loaded; remove this key"),
        "alter.config.policy.class.name client.quota.callback.class create.topic.policy.class.name
        security.providers ssl.engine.factory.class ssl.provider"),
    (Report("this setting is stored in the cluster; use 'trimaran config set'"),
        "replica.alter.log.dirs.io.max.bytes.per.second"),
    (Reject("this state is stored in the cluster; remove this key and run 'trimaran broker drain'"),
        "cordoned.log.dirs"),
    (Reject("this setting is stored in the cluster; remove this key and use 'trimaran config set'"),
        "follower.replication.throttled.rate leader.replication.throttled.rate"),
    (Reject("Kafka has renamed this setting to delegation.token.secret.key; remove this key"),
        "delegation.token.master.key"),
];
