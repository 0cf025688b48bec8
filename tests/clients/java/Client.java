import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.StringReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Apache Kafka's Java client, of any version. Called as `check` says. */
public final class Client {
  private final Map<String, Object> common = new HashMap<>();
  private final String topic;

  private Client(String servers, String topic) throws IOException {
    // A JVM that runs this program several times cannot change its environment, and sets the property instead.
    String text = System.getProperty("CLIENT_SETTINGS", System.getenv().getOrDefault("CLIENT_SETTINGS", ""));
    var settings = new Properties();
    settings.load(new StringReader(text));
    settings.forEach((key, value) -> common.put((String) key, value));
    common.put("bootstrap.servers", servers);
    this.topic = topic;
  }

  private Map<String, Object> withCommon(Map<String, Object> settings) {
    var all = new HashMap<>(common);
    all.putAll(settings);
    return all;
  }

  public static void main(String[] arguments) throws Exception {
    var client = new Client(arguments[1], arguments[2]);
    int count = arguments.length > 3 ? Integer.parseInt(arguments[3]) : 0;
    switch (arguments[0]) {
      case "topics" -> client.topics();
      case "settings" -> client.settings();
      case "produce" -> client.produce();
      case "consume" -> client.consume(count);
      case "group" -> client.group(count);
      case "transactions" -> client.transactions(count);
      default -> throw new IllegalArgumentException(arguments[0]);
    }
  }

  private Admin admin() {
    return Admin.create(common);
  }

  static void expect(Object expected, Object found) {
    if (!expected.equals(found)) throw new IllegalStateException("expected " + expected + ", found " + found);
  }

  private int partitions(Admin admin) throws Exception {
    return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().size();
  }

  private void topics() throws Exception {
    try (var admin = admin()) {
      admin.createTopics(List.of(new NewTopic(topic, Optional.of(3), Optional.empty()))).all().get();
      expect(true, admin.listTopics().names().get().contains(topic));
      expect(3, partitions(admin));
    }
  }

  private void settings() throws Exception {
    var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
    try (var admin = admin()) {
      ConfigEntry before = retention(admin, resource);
      expect("604800000", before.value());
      expect(true, before.isDefault());
      var set = new AlterConfigOp(new ConfigEntry("retention.ms", "86400000"), AlterConfigOp.OpType.SET);
      admin.incrementalAlterConfigs(Map.of(resource, List.of(set))).all().get();
      // The next broker that is asked may hear of the change a little later.
      while (!retention(admin, resource).value().equals("86400000")) {}
      admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(4))).all().get();
      while (partitions(admin) != 4) {}
      var first = new TopicPartition(topic, 0);
      var deleted = admin.deleteRecords(Map.of(first, RecordsToDelete.beforeOffset(1)));
      expect(1L, deleted.lowWatermarks().get(first).get().lowWatermark());
    }
  }

  private static ConfigEntry retention(Admin admin, ConfigResource resource) throws Exception {
    return admin.describeConfigs(List.of(resource)).all().get().get(resource).get("retention.ms");
  }

  private void produce() throws Exception {
    Map<String, Object> settings = withCommon(Map.of("acks", "all"));
    var sent = new ArrayList<Future<RecordMetadata>>();
    var lines = new BufferedReader(new InputStreamReader(System.in));
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      for (String line = lines.readLine(); line != null; line = lines.readLine()) {
        sent.add(producer.send(new ProducerRecord<>(topic, line, line)));
      }
      for (var record : sent) record.get();
    }
  }

  private KafkaConsumer<String, String> consumer(Map<String, Object> settings) {
    var all = withCommon(settings);
    all.put("auto.offset.reset", "earliest");
    all.put("enable.auto.commit", false);
    return new KafkaConsumer<>(all, new StringDeserializer(), new StringDeserializer());
  }

  private static void read(KafkaConsumer<String, String> consumer, int count) {
    for (int left = count; left > 0; ) {
      for (var record : consumer.poll(Duration.ofSeconds(1))) {
        System.out.println(record.value());
        left--;
      }
    }
  }

  private void consume(int count) {
    try (var consumer = consumer(Map.of())) {
      var partitions = consumer.partitionsFor(topic).stream();
      consumer.assign(partitions.map(it -> new TopicPartition(topic, it.partition())).toList());
      read(consumer, count);
    }
  }

  private void group(int count) {
    try (var consumer = consumer(Map.of("group.id", topic))) {
      consumer.subscribe(List.of(topic));
      read(consumer, count);
      consumer.commitSync();
    }
  }

  /** Copies the records with the group's offsets, and aborts a transaction before each. */
  private void transactions(int count) {
    String copy = topic + "-copy";
    Map<String, Object> settings = withCommon(Map.of("transactional.id", copy));
    try (var consumer = consumer(Map.of("group.id", copy, "isolation.level", "read_committed", "max.poll.records", 100));
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      consumer.subscribe(List.of(topic));
      producer.initTransactions();
      for (int left = count; left > 0; ) {
        var records = consumer.poll(Duration.ofSeconds(1));
        if (records.isEmpty()) continue;
        producer.beginTransaction();
        producer.send(new ProducerRecord<>(copy, "aborted"));
        producer.flush();
        producer.abortTransaction();
        producer.beginTransaction();
        var positions = new HashMap<TopicPartition, OffsetAndMetadata>();
        for (var record : records) {
          producer.send(new ProducerRecord<>(copy, record.key(), record.value()));
          var next = new OffsetAndMetadata(record.offset() + 1);
          positions.put(new TopicPartition(topic, record.partition()), next);
        }
        producer.sendOffsetsToTransaction(positions, consumer.groupMetadata());
        producer.commitTransaction();
        left -= records.count();
      }
    }
  }
}
