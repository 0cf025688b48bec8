import java.time.Duration;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Copies a topic exactly once, until it is killed. Arguments: SERVERS INPUT OUTPUT CHECKPOINTS [CHECKPOINT_TO_RESTORE]. */
public final class Copy {
  public static void main(String[] arguments) throws Exception {
    var settings = new Configuration();
    for (var key : new String[] {"jobmanager.bind-host", "taskmanager.bind-host", "rest.bind-address"}) {
      settings.setString(key, "127.0.0.1");
    }
    settings.setString("rest.bind-port", "0");
    settings.setString("execution.checkpointing.interval", "1 s");
    settings.setString("execution.checkpointing.dir", "file://" + arguments[3]);
    settings.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
    if (arguments.length > 4) {
      settings.setString("execution.state-recovery.path", "file://" + arguments[4]);
    }

    var source = KafkaSource.<String>builder()
        .setBootstrapServers(arguments[0])
        .setTopics(arguments[1])
        .setGroupId("copy")
        .setStartingOffsets(OffsetsInitializer.earliest())
        .setValueOnlyDeserializer(new SimpleStringSchema())
        .build();
    var records = KafkaRecordSerializationSchema.<String>builder()
        .setTopic(arguments[2])
        .setValueSerializationSchema(new SimpleStringSchema())
        .build();
    var sink = KafkaSink.<String>builder()
        .setBootstrapServers(arguments[0])
        .setRecordSerializer(records)
        .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
        .setTransactionalIdPrefix("copy")
        // Flink's default of an hour exceeds the default of transaction.max.timeout.ms.
        .setProperty("transaction.timeout.ms", String.valueOf(Duration.ofMinutes(15).toMillis()))
        .build();

    var environment = StreamExecutionEnvironment.createLocalEnvironment(2, settings);
    environment.fromSource(source, WatermarkStrategy.noWatermarks(), "input").uid("input").sinkTo(sink).uid("output");
    environment.execute("copy");
  }
}
