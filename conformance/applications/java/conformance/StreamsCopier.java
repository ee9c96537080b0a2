package conformance;

import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;

/** Copies orders to receipts through a repartition topic. The arguments are the group protocol and the number of threads. */
public final class StreamsCopier {
    private StreamsCopier() {}

    public static void main(String[] args) {
        var builder = new StreamsBuilder();
        builder.stream("orders").repartition().to("receipts");
        Map<String, Object> settings = Map.of("bootstrap.servers", System.getenv("ONCELOG_CLIENT_BOOTSTRAP"),
                "application.id", "receipts", "processing.guarantee", "exactly_once_v2", "group.protocol", args[0],
                "num.stream.threads", args[1], "state.dir", "state", "default.key.serde", Serdes.StringSerde.class,
                "default.value.serde", Serdes.StringSerde.class);
        new KafkaStreams(builder.build(), new StreamsConfig(settings)).start();
    }
}
