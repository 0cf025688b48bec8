import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Materialized;

/**
 * Counts numbers by their last digit, in a streams group and exactly once, until it is killed. Each number yields one line
 * "DIGIT COUNT". Arguments: SERVERS INPUT OUTPUT STATE_DIRECTORY.
 */
public final class Totals {
  public static void main(String[] arguments) {
    var builder = new StreamsBuilder();
    builder.<String, String>stream(arguments[1])
        .groupBy((key, number) -> number.substring(number.length() - 1))
        .count(Materialized.as("digits"))
        .toStream()
        .mapValues((digit, count) -> digit + " " + count)
        .to(arguments[2]);

    var settings = new Properties();
    settings.put("bootstrap.servers", arguments[0]);
    settings.put("state.dir", arguments[3]);
    settings.put("application.id", "totals");
    settings.put("group.protocol", "streams");
    settings.put("processing.guarantee", "exactly_once_v2");
    settings.put("default.key.serde", Serdes.StringSerde.class);
    settings.put("default.value.serde", Serdes.StringSerde.class);
    settings.put("statestore.cache.max.bytes", 0);
    var streams = new KafkaStreams(builder.build(), settings);
    // A fatal error must fail the test, although the other instances would do the work.
    streams.setUncaughtExceptionHandler(error -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
      return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
    });
    streams.start();
  }
}
