import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Producer TOPIC: stores each line of the standard input once. */
public class Producer {
    public static void main(String[] arguments) throws Exception {
        // By default, the client is idempotent and retries for two minutes.
        Map<String, Object> settings =
                Map.of("bootstrap.servers", System.getenv().getOrDefault("BOOTSTRAP_SERVERS", "localhost:9092"));
        var failure = new AtomicReference<Exception>();
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
                var input = new Scanner(System.in, StandardCharsets.UTF_8)) {
            while (failure.get() == null && input.hasNextLine()) {
                var record = new ProducerRecord<String, String>(arguments[0], input.nextLine());
                producer.send(record, (metadata, error) -> failure.compareAndSet(null, error));
            }
        }
        if (failure.get() != null) {
            throw failure.get();
        }
    }
}
