import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.errors.InvalidRecordStateException;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Scenarios for KafkaShareConsumer, called as `ShareClient SERVERS SCENARIO:COUNT...`. They run concurrently in one JVM,
 * each with the topic and the group `java-SCENARIO`. It is not in the folder `java`, which must compile with Kafka 3.9.
 */
public final class ShareClient {
  private static final Duration POLL = Duration.ofMillis(500);
  private static final Map<String, Object> EXPLICIT = Map.of("share.acknowledgement.mode", "explicit");

  private final String servers;
  private final String topic;

  private ShareClient(String servers, String topic) {
    this.servers = servers;
    this.topic = topic;
  }

  public static void main(String[] arguments) throws Exception {
    var scenarios = new ArrayList<Callable<Boolean>>();
    for (String argument : List.of(arguments).subList(1, arguments.length)) {
      String[] parts = argument.split(":");
      scenarios.add(() -> new ShareClient(arguments[0], "java-" + parts[0]).passes(parts[0], Integer.parseInt(parts[1])));
    }
    boolean passed = true;
    for (var result : Executors.newCachedThreadPool().invokeAll(scenarios)) passed &= result.get();
    System.exit(passed ? 0 : 1);
  }

  private boolean passes(String scenario, int count) {
    try {
      switch (scenario) {
        case "implicit" -> implicit(count);
        case "explicit" -> explicit(count);
        case "renew" -> renew();
        case "expiry" -> expiry();
        case "sharing" -> sharing(count);
        default -> throw new IllegalArgumentException(scenario);
      }
      System.err.println(scenario + " passed");
      return true;
    } catch (Exception failure) {
      System.err.println(scenario + " failed: " + failure);
      return false;
    }
  }

  private static void expect(String what, Object expected, Object found) {
    if (!expected.equals(found)) throw new IllegalStateException(what + ": expected " + expected + ", found " + found);
  }

  private KafkaShareConsumer<String, String> consumer(Map<String, Object> settings) {
    var all = new HashMap<>(settings);
    all.put("bootstrap.servers", servers);
    all.put("group.id", topic);
    var consumer = new KafkaShareConsumer<>(all, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of(topic));
    return consumer;
  }

  private static ConsumerRecords<String, String> receive(KafkaShareConsumer<String, String> consumer) {
    while (true) {
      var records = consumer.poll(POLL);
      if (!records.isEmpty()) return records;
    }
  }

  private static void commit(KafkaShareConsumer<String, String> consumer) {
    var results = consumer.commitSync().values();
    expect("the results of commitSync", Set.of(Optional.empty()), new HashSet<>(results));
  }

  private static int deliveryCount(ConsumerRecord<String, String> record) {
    return record.deliveryCount().orElseThrow();
  }

  /** Each poll accepts the records of the previous one, and the commit accepts the last ones. */
  private void implicit(int count) {
    try (var consumer = consumer(Map.of("max.poll.records", 10))) {
      var values = new HashSet<String>();
      while (values.size() < count) {
        for (var record : receive(consumer)) expect(record.value() + " is new", true, values.add(record.value()));
      }
      commit(consumer);
    }
  }

  /** The step `share` that `check` describes. */
  private void explicit(int count) {
    try (var consumer = consumer(EXPLICIT)) {
      for (int left = count; left > 0; ) {
        for (var record : receive(consumer)) {
          System.out.println(record.value() + " " + deliveryCount(record));
          var type = record.value().endsWith("2") ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT;
          if (record.value().endsWith("1") && deliveryCount(record) == 1) type = AcknowledgeType.RELEASE;
          consumer.acknowledge(record, type);
          left--;
        }
        commit(consumer);
      }
    }
  }

  /** Holds the only record for longer than its lock lasts. A poll returns a renewed record again. */
  private void renew() throws InterruptedException {
    try (var consumer = consumer(EXPLICIT)) {
      var record = receive(consumer).iterator().next();
      long lockMs = consumer.acquisitionLockTimeoutMs().orElseThrow();
      long end = System.nanoTime() + Duration.ofMillis(lockMs + 500).toNanos();
      while (System.nanoTime() < end) {
        consumer.acknowledge(record, AcknowledgeType.RENEW);
        commit(consumer);
        record = receive(consumer).iterator().next();
        Thread.sleep(lockMs / 10);
      }
      expect("the delivery count", 1, deliveryCount(record));
      consumer.acknowledge(record);
      commit(consumer);
    }
  }

  /** The only record goes to a second consumer when its lock expires, and the first can no longer accept it. */
  private void expiry() {
    try (var slow = consumer(recordLimit(1))) {
      var record = receive(slow).iterator().next();
      try (var other = consumer(recordLimit(1))) {
        // A background fetch of the first consumer may take the second delivery, whose lock then expires as well.
        expect("the record is redelivered", true, deliveryCount(receive(other).iterator().next()) > 1);
        slow.acknowledge(record);
        var errors = slow.commitSync().values().stream().map(error -> error.map(Object::getClass)).toList();
        expect("the results of commitSync", List.of(Optional.of(InvalidRecordStateException.class)), errors);
      }
    }
  }

  /**
   * Two consumers hold records of one partition at once, and closing one releases its records to the other. Each poll takes a
   * third of the records, so that some remain even if the first consumer has fetched once more in the background.
   */
  private void sharing(int count) {
    try (var second = consumer(recordLimit(count / 3))) {
      var held = new HashSet<String>();
      Map<String, Integer> others;
      try (var first = consumer(recordLimit(count / 3))) {
        receive(first).forEach(record -> held.add(record.value()));
        others = accept(second, count / 3);
        expect("the delivery counts of the other records", Set.of(1), new HashSet<>(others.values()));
        expect("both consumers hold a record", false, held.stream().anyMatch(others::containsKey));
      }
      var rest = accept(second, count - others.size());
      for (String value : held) expect("the delivery count of " + value, 2, rest.get(value));
    }
  }

  /** In this mode a fetch locks no more records than a poll returns. */
  private static Map<String, Object> recordLimit(int records) {
    return Map.of("share.acknowledgement.mode", "explicit", "share.acquire.mode", "record_limit", "max.poll.records", records);
  }

  /** Accepts at least `count` records, and returns the delivery count of each value. */
  private static Map<String, Integer> accept(KafkaShareConsumer<String, String> consumer, int count) {
    var values = new HashMap<String, Integer>();
    while (values.size() < count) {
      for (var record : receive(consumer)) {
        expect(record.value() + " is new", true, values.put(record.value(), deliveryCount(record)) == null);
        consumer.acknowledge(record);
      }
      commit(consumer);
    }
    return values;
  }
}
