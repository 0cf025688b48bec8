import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Prints the offsets and then the values of a topic's first partition. Arguments: bootstrap servers, topic, timestamp. */
public class RemoteReader {
    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0]);
        var partition = new TopicPartition(arguments[1], 0);
        try (var admin = Admin.create(settings);
                var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            printOffset(admin, partition, "earliest", OffsetSpec.earliest());
            printOffset(admin, partition, "earliest-local", OffsetSpec.earliestLocal());
            printOffset(admin, partition, "latest-tiered", OffsetSpec.latestTiered());
            long end = printOffset(admin, partition, "latest", OffsetSpec.latest());
            printOffset(admin, partition, "by-time", OffsetSpec.forTimestamp(Long.parseLong(arguments[2])));
            consumer.assign(List.of(partition));
            consumer.seekToBeginning(List.of(partition));
            while (consumer.position(partition) < end) {
                consumer.poll(Duration.ofMillis(200)).forEach(record -> System.out.println(record.value()));
            }
        }
    }

    static long printOffset(Admin admin, TopicPartition partition, String name, OffsetSpec spec) throws Exception {
        long offset = admin.listOffsets(Map.of(partition, spec)).partitionResult(partition).get().offset();
        System.out.println(name + " " + offset);
        return offset;
    }
}
