// Writes the contents of a stored Kafka volume, and prints what a cluster serves. See README.md.

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.quota.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.*;

public class Workload {
    static final TopicPartition ORDERS = new TopicPartition("orders", 0);
    static final Duration POLL = Duration.ofMillis(200);
    static String server;
    static Admin admin;
    static long time = System.currentTimeMillis() - 3_600_000;

    public static void main(String[] arguments) throws Exception {
        server = arguments[1];
        admin = Admin.create(settings());
        switch (arguments[0]) {
            case "first" -> first();
            case "second" -> second(Boolean.parseBoolean(arguments[2]));
            default -> System.out.println(new ObjectMapper().writeValueAsString(describe()));
        }
        // Members and transactions stay open, as after the crash of an application.
        Runtime.getRuntime().halt(0);
    }

    static Map<String, Object> settings(String... pairs) {
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", server));
        for (int i = 0; i < pairs.length; i += 2) settings.put(pairs[i], pairs[i + 1]);
        return settings;
    }

    static KafkaProducer<String, String> producer(String... pairs) {
        return new KafkaProducer<>(settings(pairs), new StringSerializer(), new StringSerializer());
    }

    static KafkaConsumer<String, String> consumer(String... pairs) {
        var settings = settings(pairs);
        settings.putAll(Map.of("auto.offset.reset", "earliest", "enable.auto.commit", "false", "isolation.level", "read_committed"));
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    static void create(String name, int partitions, Map<String, String> configs) throws Exception {
        admin.createTopics(List.of(new NewTopic(name, partitions, (short) 1).configs(configs))).all().get();
    }

    static void set(ConfigResource.Type type, String resource, String name, String value) throws Exception {
        var change = new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET);
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(type, resource), List.of(change))).all().get();
    }

    /** Sends one batch. Timestamps advance by a second, so that segment.ms rolls segments. */
    static void send(Producer<String, String> producer, String topic, int partition, String prefix, int count) {
        for (int i = 0; i < count; i++) {
            var record = new ProducerRecord<>(topic, partition, time += 1000, "key-" + i, prefix + "-" + i);
            record.headers().add("index", String.valueOf(i).getBytes(UTF_8));
            producer.send(record);
        }
        producer.flush();
    }

    static AclBinding acl(String topic, PatternType pattern, AclPermissionType permission) {
        var entry = new AccessControlEntry("User:alice", "*", AclOperation.ALL, permission);
        return new AclBinding(new ResourcePattern(ResourceType.TOPIC, topic, pattern), entry);
    }

    static void addUser(String name, ScramMechanism mechanism) throws Exception {
        var user = new UserScramCredentialUpsertion(name, new ScramCredentialInfo(mechanism, 4096), "a long password");
        admin.alterUserScramCredentials(List.of(user)).all().get();
    }

    /** The first run of Kafka. Most of its metadata ends up in a snapshot. */
    static void first() throws Exception {
        set(ConfigResource.Type.BROKER, "", "log.retention.ms", "-1");
        set(ConfigResource.Type.BROKER, "7", "num.io.threads", "6");
        set(ConfigResource.Type.BROKER, "7", "message.max.bytes", "2000000");
        create("orders", 2, Map.of("segment.ms", "8000"));
        create("ledger", 1, Map.of());
        create("ledger.secret", 1, Map.of());
        create("trimmed", 1, Map.of("segment.ms", "8000", "message.timestamp.type", "CreateTime"));
        create("emptied", 1, Map.of());
        create("recreated", 2, Map.of("max.message.bytes", "5000"));
        create("profiles", 1, Map.of("cleanup.policy", "compact", "segment.ms", "3000", "min.cleanable.dirty.ratio", "0.01"));
        addUser("alice", ScramMechanism.SCRAM_SHA_256);
        addUser("bob", ScramMechanism.SCRAM_SHA_512);
        admin.createAcls(List.of(acl("ledger", PatternType.PREFIXED, AclPermissionType.ALLOW),
            acl("orders", PatternType.LITERAL, AclPermissionType.ALLOW))).all().get();
        var quota = List.of(new ClientQuotaAlteration.Op("producer_byte_rate", 1048576.0));
        admin.alterClientQuotas(List.of(new ClientQuotaAlteration(new ClientQuotaEntity(Map.of("user", "alice")), quota))).all().get();
        for (String codec : List.of("none", "gzip", "snappy", "lz4", "zstd")) {
            try (var producer = producer("compression.type", codec, "linger.ms", "1000")) {
                for (String topic : List.of("orders", "trimmed", "emptied", "recreated", "profiles")) send(producer, topic, 0, codec, 5);
                send(producer, "orders", 1, codec, 2);
            }
        }
    }

    /** The second run, in higher leader epochs. `isKafka4` adds the groups that Kafka 3 lacks. */
    static void second(boolean isKafka4) throws Exception {
        time += 1_000_000;
        admin.deleteTopics(List.of("recreated")).all().get();
        create("recreated", 1, Map.of());
        var producer = producer("linger.ms", "1000");
        for (String topic : List.of("orders", "recreated", "profiles")) send(producer, topic, 0, "later", 3);
        producer.send(new ProducerRecord<>("profiles", 0, time += 10_000, "key-4", (String) null)).get();
        send(producer, "profiles", 0, "latest", 1);
        var profiles = new TopicPartition("profiles", 0);
        while (read(profiles).size() > 10) Thread.sleep(200);
        set(ConfigResource.Type.TOPIC, "profiles", "min.compaction.lag.ms", "3000000000000");
        admin.deleteRecords(Map.of(new TopicPartition("trimmed", 0), RecordsToDelete.beforeOffset(17),
            new TopicPartition("emptied", 0), RecordsToDelete.beforeOffset(25))).all().get();
        groups(isKafka4);
        transactions();
        admin.alterUserScramCredentials(List.of(new UserScramCredentialDeletion("bob", ScramMechanism.SCRAM_SHA_512))).all().get();
        admin.deleteAcls(List.of(acl("orders", PatternType.LITERAL, AclPermissionType.ALLOW).toFilter())).all().get();
        admin.createAcls(List.of(acl("ledger.secret", PatternType.LITERAL, AclPermissionType.DENY))).all().get();
    }

    static void groups(boolean isKafka4) throws Exception {
        for (String protocol : isKafka4 ? List.of("classic", "consumer") : List.of("classic")) {
            var consumer = consumer("group.id", protocol, "group.protocol", protocol, "max.poll.records", "7");
            if (protocol.equals("classic")) consumer.subscribe(List.of("orders"));
            else consumer.subscribe(new SubscriptionPattern("ord.*"));
            while (consumer.poll(POLL).isEmpty()) {}
            consumer.commitSync();
        }
        var second = new TopicPartition("orders", 1);
        admin.alterConsumerGroupOffsets("manual", Map.of(ORDERS, new OffsetAndMetadata(3, "note"), second, new OffsetAndMetadata(4))).all().get();
        admin.deleteConsumerGroupOffsets("manual", Set.of(second)).all().get();
        admin.alterConsumerGroupOffsets("deleted", Map.of(ORDERS, new OffsetAndMetadata(1))).all().get();
        admin.deleteConsumerGroups(List.of("deleted")).all().get();
        if (isKafka4) {
            set(ConfigResource.Type.GROUP, "workers", "share.auto.offset.reset", "earliest");
            try (var worker = new KafkaShareConsumer<>(settings("group.id", "workers"), new StringDeserializer(), new StringDeserializer())) {
                worker.subscribe(List.of("orders"));
                while (worker.poll(POLL).isEmpty()) {}
            }
        }
    }

    /** Commits, aborts and commits a transaction, and leaves a fourth open. Each also commits an offset. */
    static void transactions() {
        var producer = producer("transactional.id", "payments", "transaction.timeout.ms", "15000");
        var group = consumer("group.id", "transactional").groupMetadata();
        producer.initTransactions();
        int offset = 0;
        for (String outcome : List.of("committed", "aborted", "committed", "open")) {
            producer.beginTransaction();
            send(producer, "ledger", 0, outcome, 2);
            producer.sendOffsetsToTransaction(Map.of(ORDERS, new OffsetAndMetadata(++offset)), group);
            if (outcome.equals("committed")) producer.commitTransaction();
            if (outcome.equals("aborted")) producer.abortTransaction();
        }
    }

    static long offset(TopicPartition partition, OffsetSpec spec) throws Exception {
        return admin.listOffsets(Map.of(partition, spec)).all().get().get(partition).offset();
    }

    /** Reads the committed records, and waits for the end of open transactions. */
    static List<List<Object>> read(TopicPartition partition) throws Exception {
        List<List<Object>> records = new ArrayList<>();
        try (var consumer = consumer("fetch.max.wait.ms", "50")) {
            consumer.assign(List.of(partition));
            while (consumer.position(partition) < offset(partition, OffsetSpec.latest())) {
                for (var it : consumer.poll(POLL)) {
                    records.add(Arrays.asList(it.offset(), it.leaderEpoch().orElse(-1), it.timestamp(), it.key(), it.value()));
                }
            }
        }
        return records;
    }

    static Map<String, Object> describe() throws Exception {
        Map<String, Object> topics = new TreeMap<>(), groups = new TreeMap<>();
        for (var topic : admin.describeTopics(admin.listTopics().names().get()).allTopicNames().get().values()) {
            List<Object> partitions = new ArrayList<>();
            for (int index = 0; index < topic.partitions().size(); index++) {
                var partition = new TopicPartition(topic.name(), index);
                var records = read(partition);
                partitions.add(new TreeMap<>(Map.of("records", records,
                    "start", offset(partition, OffsetSpec.earliest()), "end", offset(partition, OffsetSpec.latest()))));
            }
            var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic.name());
            Map<String, String> configs = new TreeMap<>();
            for (var entry : admin.describeConfigs(List.of(resource)).all().get().get(resource).entries()) {
                if (entry.source() == ConfigEntry.ConfigSource.DYNAMIC_TOPIC_CONFIG || entry.name().matches("retention.ms|max.message.bytes")) {
                    configs.put(entry.name(), entry.value());
                }
            }
            topics.put(topic.name(), new TreeMap<>(Map.of("id", topic.topicId().toString(), "configs", configs, "partitions", partitions)));
        }
        for (String group : List.of("classic", "consumer", "manual", "deleted", "transactional")) {
            Map<String, Object> offsets = new TreeMap<>();
            var options = new ListConsumerGroupOffsetsOptions().requireStable(true);
            admin.listConsumerGroupOffsets(group, options).partitionsToOffsetAndMetadata().get()
                .forEach((partition, it) -> offsets.put(partition.toString(), List.of(it.offset(), it.metadata())));
            groups.put(group, offsets);
        }
        return new TreeMap<>(Map.of("cluster_id", admin.describeCluster().clusterId().get(), "topics", topics, "groups", groups,
            "acls", admin.describeAcls(AclBindingFilter.ANY).values().get().stream().map(Object::toString).sorted().toList(),
            "users", admin.describeUserScramCredentials().users().get(),
            "quotas", admin.describeClientQuotas(ClientQuotaFilter.all()).entities().get().toString()));
    }
}
