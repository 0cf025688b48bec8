import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.errors.WakeupException;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Consumer TOPIC GROUP: prints this member's share of the records, and commits them afterwards. */
public class Consumer {
    public static void main(String[] arguments) throws IOException {
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", System.getenv().getOrDefault("BOOTSTRAP_SERVERS", "localhost:9092"),
                "group.id", arguments[1],
                "auto.offset.reset", "earliest",
                "enable.auto.commit", false);
        var closed = new CompletableFuture<Void>();
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            // On SIGTERM and Ctrl-C, the consumer leaves its group before the JVM exits.
            Runtime.getRuntime().addShutdownHook(new Thread(() -> {
                consumer.wakeup();
                closed.join();
            }));
            consumer.subscribe(List.of(arguments[0]));
            while (true) {
                for (var record : consumer.poll(Duration.ofSeconds(10))) {
                    System.out.println(record.value()); // Process the record here.
                }
                if (System.out.checkError()) {
                    throw new IOException("cannot write to the standard output");
                }
                try {
                    consumer.commitSync();
                } catch (CommitFailedException | RebalanceInProgressException | TimeoutException error) {
                    System.err.println("some records may be delivered again: " + error);
                }
            }
        } catch (WakeupException stopped) {
            System.err.println("left the group");
        } finally {
            closed.complete(null);
        }
    }
}
