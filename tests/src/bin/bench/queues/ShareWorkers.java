import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Usage: ShareWorkers SERVERS RECORDS ROUNDS. Fills a topic, and reads it with a new share group in each round. Prints
 * "rate N" for each round, where N is the number of acknowledgements per second that the brokers confirmed.
 */
public class ShareWorkers {
    static final String TOPIC = "jobs";
    static final int BROKERS = 3;
    static final int PARTITIONS = 12;
    static final int WORKERS = 4;
    static final int TIMEOUT_SECONDS = 300;

    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        String servers = arguments[0];
        int records = Integer.parseInt(arguments[1]);
        int rounds = Integer.parseInt(arguments[2]);
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "default.api.timeout.ms", TIMEOUT_SECONDS * 1000);
        try (Admin admin = Admin.create(settings)) {
            waitFor("the brokers", () -> admin.describeCluster().nodes().get().size() == BROKERS);
            for (int round = 0; round < rounds; round++) {
                var group = new ConfigResource(ConfigResource.Type.GROUP, "workers-" + round);
                // The first worker holds its records until the last one has joined.
                var changes = List.of(set("share.auto.offset.reset", "earliest"), set("share.record.lock.duration.ms", "60000"));
                admin.incrementalAlterConfigs(Map.of(group, changes)).all().get();
            }
            // The load is not measured, so it does not wait for syncs.
            var topic = new NewTopic(TOPIC, PARTITIONS, (short) BROKERS).configs(Map.of("flush.messages", "" + Long.MAX_VALUE));
            admin.createTopics(List.of(topic)).all().get();
            load(servers, records);
            for (int round = 0; round < rounds; round++) {
                // The round ends early, because a fetch of drained partitions waits and delays its acknowledgements.
                System.out.println("rate " + new Round(servers, "workers-" + round, records / 4 * 3).measure(admin));
            }
        }
    }

    static AlterConfigOp set(String name, String value) {
        return new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET);
    }

    static void load(String servers, int records) throws Exception {
        byte[] value = new byte[1024];
        new Random(1).nextBytes(value);
        Map<String, Object> settings = Map.of("bootstrap.servers", servers);
        try (var producer = new KafkaProducer<byte[], byte[]>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            var sent = new ArrayList<Future<?>>();
            for (int number = 0; number < records; number++) {
                sent.add(producer.send(new ProducerRecord<byte[], byte[]>(TOPIC, number % PARTITIONS, null, value)));
            }
            for (Future<?> result : sent) {
                result.get();
            }
        }
    }

    interface Condition {
        boolean holds() throws Exception;
    }

    static void waitFor(String what, Condition condition) throws Exception {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_SECONDS);
        while (!condition.holds()) {
            if (System.nanoTime() - deadline > 0) {
                throw new IllegalStateException("timed out waiting for " + what);
            }
            Thread.sleep(100);
        }
    }

    static void fail(Throwable error) {
        error.printStackTrace();
        System.exit(1);
    }

    /** The workers of one share group. */
    static class Round {
        final String servers;
        final String group;
        final long target;
        final CountDownLatch joined = new CountDownLatch(WORKERS);
        final CountDownLatch started = new CountDownLatch(1);
        final CountDownLatch finished = new CountDownLatch(1);
        final AtomicLong acknowledged = new AtomicLong();

        Round(String servers, String group, long target) {
            this.servers = servers;
            this.group = group;
            this.target = target;
        }

        double measure(Admin admin) throws Exception {
            var threads = new ArrayList<Thread>();
            for (int number = 0; number < WORKERS; number++) {
                var thread = new Thread(this::work);
                thread.start();
                threads.add(thread);
            }
            waitFor("the first records", () -> joined.getCount() == 0);
            waitFor("a balanced assignment", () -> isBalanced(admin));
            long start = System.nanoTime();
            started.countDown();
            if (!finished.await(TIMEOUT_SECONDS, TimeUnit.SECONDS)) {
                throw new IllegalStateException(acknowledged + " of " + target + " records were acknowledged in time");
            }
            double rate = acknowledged.get() * 1e9 / (System.nanoTime() - start);
            for (Thread thread : threads) {
                thread.join();
            }
            return rate;
        }

        /** Returns whether every partition is assigned, and all members have equally many. */
        boolean isBalanced(Admin admin) throws Exception {
            var partitions = new HashSet<TopicPartition>();
            var counts = new HashSet<Integer>();
            for (var member : admin.describeShareGroups(List.of(group)).all().get().get(group).members()) {
                partitions.addAll(member.assignment().topicPartitions());
                counts.add(member.assignment().topicPartitions().size());
            }
            return partitions.size() == PARTITIONS && counts.size() == 1;
        }

        void work() {
            Map<String, Object> settings = Map.of("bootstrap.servers", servers, "group.id", group);
            var bytes = new ByteArrayDeserializer();
            try (var consumer = new KafkaShareConsumer<byte[], byte[]>(settings, bytes, bytes)) {
                consumer.setAcknowledgementCommitCallback((offsets, error) -> {
                    long count = offsets.values().stream().mapToLong(it -> it.size()).sum();
                    if (error != null) {
                        System.err.println(count + " acknowledgements failed and are not counted: " + error);
                    } else if (acknowledged.addAndGet(count) >= target) {
                        finished.countDown();
                    }
                });
                consumer.subscribe(List.of(TOPIC));
                while (consumer.poll(Duration.ofMillis(100)).isEmpty()) {
                    // The worker has not joined yet.
                }
                joined.countDown();
                started.await();
                // Each poll acknowledges the records of the previous one.
                while (finished.getCount() > 0) {
                    consumer.poll(Duration.ofMillis(100));
                }
            } catch (InterruptedException error) {
                fail(error);
            }
        }
    }
}
