import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Produces and consumes until its input has a line. The broker rejects one record. Arguments: SERVERS TOPIC. */
public class Workload {
    public static void main(String[] arguments) throws Exception {
        String servers = arguments[0];
        String topic = arguments[1];
        var serializer = new StringSerializer();
        var deserializer = new StringDeserializer();
        Map<String, Object> producing = Map.of("bootstrap.servers", servers, "client.id", "telemetry-java-producer");
        try (var producer = new KafkaProducer<>(producing, serializer, serializer);
                var consumer = new KafkaConsumer<>(consuming(servers, "consumer"), deserializer, deserializer);
                var worker = new KafkaShareConsumer<>(consuming(servers, "share-consumer"), deserializer, deserializer)) {
            consumer.subscribe(List.of(topic));
            worker.subscribe(List.of(topic));
            producer.send(new ProducerRecord<>(topic, "x".repeat(100_000)));
            producer.flush();
            while (System.in.available() == 0) {
                producer.send(new ProducerRecord<>(topic, "value")).get();
                consumer.poll(Duration.ofMillis(50));
                worker.poll(Duration.ofMillis(50));
                Thread.sleep(50);
            }
        }
    }

    private static Map<String, Object> consuming(String servers, String kind) {
        String name = "telemetry-java-" + kind;
        return Map.of("bootstrap.servers", servers, "client.id", name, "group.id", name);
    }
}
