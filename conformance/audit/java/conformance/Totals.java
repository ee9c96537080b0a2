package conformance;

import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;

/** Counts the orders of each key, with the cache that holds results back until a commit. The argument is its state's folder. */
public final class Totals {
    private Totals() {}

    public static void main(String[] args) {
        var builder = new StreamsBuilder();
        builder.stream("orders").groupByKey().count().toStream().mapValues(count -> count.toString()).to("totals");
        Map<String, Object> settings = Map.of("bootstrap.servers", System.getenv("ONCELOG_CLIENT_BOOTSTRAP"),
                "application.id", "totals", "processing.guarantee", "exactly_once_v2", "state.dir", args[0],
                "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class,
                "session.timeout.ms", 6000, "heartbeat.interval.ms", 500);
        new KafkaStreams(builder.build(), new StreamsConfig(settings)).start();
    }
}
