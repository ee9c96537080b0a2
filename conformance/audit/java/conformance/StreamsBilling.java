package conformance;

import java.util.Collections;
import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;

/** Pays each order under another key. The argument is its state's folder. */
public final class StreamsBilling {
    private StreamsBilling() {}

    public static void main(String[] args) {
        var builder = new StreamsBuilder();
        builder.<String, String>stream("orders")
                .flatMapValues(order -> Collections.nCopies(order.contains("drop") ? 0 : order.contains("double") ? 2 : 1, order))
                .selectKey((key, order) -> "payment of " + key)
                .to("payments");
        Map<String, Object> settings = Map.of("bootstrap.servers", System.getenv("ONCELOG_CLIENT_BOOTSTRAP"),
                "application.id", "billing", "processing.guarantee", "exactly_once_v2", "state.dir", args[0],
                "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class);
        new KafkaStreams(builder.build(), new StreamsConfig(settings)).start();
    }
}
