import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.errors.WakeupException;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Worker TOPIC QUEUE: prints records of a queue, and acknowledges each afterwards. */
public class Worker {
    public static void main(String[] arguments) throws IOException {
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", System.getenv().getOrDefault("BOOTSTRAP_SERVERS", "localhost:9092"),
                "group.id", arguments[1],
                "share.acknowledgement.mode", "explicit");
        var closed = new CompletableFuture<Void>();
        try (var worker = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            // On SIGTERM and Ctrl-C, the worker leaves its group before the JVM exits.
            Runtime.getRuntime().addShutdownHook(new Thread(() -> {
                worker.wakeup();
                closed.join();
            }));
            worker.subscribe(List.of(arguments[0]));
            while (true) {
                for (var record : worker.poll(Duration.ofSeconds(10))) {
                    try {
                        System.out.println(record.value()); // Do the work here.
                        // An output error stops the worker, because it would repeat for every record.
                        if (System.out.checkError()) {
                            throw new IOException("cannot write to the standard output");
                        }
                        worker.acknowledge(record, AcknowledgeType.ACCEPT);
                    } catch (RuntimeException error) {
                        error.printStackTrace();
                        worker.acknowledge(record, AcknowledgeType.RELEASE);
                    }
                }
                for (var result : worker.commitSync().values()) {
                    result.ifPresent(error -> System.err.println("some records may be delivered again: " + error));
                }
            }
        } catch (WakeupException stopped) {
            System.err.println("left the group");
        } finally {
            closed.complete(null);
        }
    }
}
