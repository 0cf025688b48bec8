import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Produces values, then prints the first COUNT values of the topic: RoundTrip BOOTSTRAP TOPIC COUNT VALUE...
 * A system property client.KEY sets KEY for both clients.
 */
public class RoundTrip {
    public static void main(String[] arguments) throws Exception {
        List<String> values = List.of(arguments).subList(3, arguments.length);
        run(arguments[0], arguments[1], Integer.parseInt(arguments[2]), values).forEach(System.out::println);
    }

    /** Produces to every partition in turn, and consumes in a new group. The caller enforces a timeout. */
    static List<String> run(String bootstrap, String topic, int count, List<String> values) throws Exception {
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", bootstrap));
        for (String name : System.getProperties().stringPropertyNames()) {
            if (name.startsWith("client.")) {
                settings.put(name.substring("client.".length()), System.getProperty(name));
            }
        }
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            int partitions = producer.partitionsFor(topic).size();
            for (int index = 0; index < values.size(); index++) {
                producer.send(new ProducerRecord<>(topic, index % partitions, null, values.get(index))).get();
            }
        }
        settings.putAll(Map.of(
            "group.id", UUID.randomUUID().toString(),
            "auto.offset.reset", "earliest",
            "fetch.max.wait.ms", 50));
        List<String> consumed = new ArrayList<>();
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (consumed.size() < count) {
                consumer.poll(Duration.ofMillis(100)).forEach(record -> consumed.add(record.value()));
            }
            consumer.commitSync();
        }
        return consumed;
    }
}
