import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;

/** Counts the values of a topic exactly once, until it is killed. Arguments: SERVERS INPUT OUTPUT STATE_DIRECTORY. */
public final class Count {
  public static void main(String[] arguments) {
    var builder = new StreamsBuilder();
    builder.<String, String>stream(arguments[1])
        .groupBy((key, value) -> value)
        .count(Materialized.as("totals"))
        .toStream()
        .to(arguments[2], Produced.with(Serdes.String(), Serdes.Long()));

    var settings = new Properties();
    settings.put("bootstrap.servers", arguments[0]);
    settings.put("state.dir", arguments[3]);
    settings.put("application.id", "counter");
    settings.put("processing.guarantee", "exactly_once_v2");
    settings.put("default.key.serde", Serdes.StringSerde.class);
    settings.put("default.value.serde", Serdes.StringSerde.class);
    settings.put("commit.interval.ms", 100);
    // The source then purges records that the application must read again after a return to the last cut.
    settings.put("repartition.purge.interval.ms", 500);
    new KafkaStreams(builder.build(), settings).start();
  }
}
