package conformance;

import java.time.Duration;
import java.util.Map;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.processor.StateRestoreListener;

/** One instance of an application with three stores. It prints its states and how many records it restores. */
public final class Sales {
    private Sales() {}

    public static void main(String[] args) {
        KafkaStreams streams = new KafkaStreams(topology(), new StreamsConfig(settings(args[0])));
        streams.setStateListener((now, before) -> System.out.println("state " + now));
        streams.setGlobalStateRestoreListener(new Restorations());
        streams.setUncaughtExceptionHandler(failure -> {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
            return null;
        });
        streams.start();
    }

    /** `customers` maps a customer to a region, and `orders` has a customer's amounts. */
    private static Topology topology() {
        StreamsBuilder builder = new StreamsBuilder();
        KTable<String, String> regions = builder.table("customers", Materialized.as("regions"));
        KStream<String, String> orders = builder.stream("orders");
        orders.groupByKey()
                .reduce(Sales::add, Materialized.as("totals"))
                .join(regions, (total, region) -> region + " " + total)
                .toStream()
                .to("customer-totals");
        orders.join(regions, (amount, region) -> KeyValue.pair(region, amount))
                .map((customer, sale) -> sale)
                .groupByKey()
                .windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofMinutes(1), Duration.ofHours(1)))
                .reduce(Sales::add, Materialized.as("windows"))
                .toStream((window, sum) -> window.key() + " " + window.window().start())
                .to("region-windows");
        return builder.build();
    }

    private static String add(String sum, String amount) {
        return Long.toString(Long.parseLong(sum) + Long.parseLong(amount));
    }

    private static Map<String, Object> settings(String directory) {
        return Connection.settings(Map.of(
                "application.id", "sales",
                "state.dir", directory,
                "processing.guarantee", StreamsConfig.EXACTLY_ONCE_V2,
                "default.key.serde", Serdes.StringSerde.class,
                "default.value.serde", Serdes.StringSerde.class,
                "commit.interval.ms", 1000,
                // Every update is sent on, so that each can be looked for.
                "statestore.cache.max.bytes", 0,
                // A wiped instance takes a new transactional id, so only this timeout ends its old transaction.
                "producer.transaction.timeout.ms", 20_000,
                "consumer.session.timeout.ms", 10_000,
                "consumer.heartbeat.interval.ms", 1000));
    }

    private static final class Restorations implements StateRestoreListener {
        @Override
        public void onRestoreStart(TopicPartition changelog, String store, long from, long to) {}

        @Override
        public void onBatchRestored(TopicPartition changelog, String store, long offset, long records) {}

        @Override
        public void onRestoreEnd(TopicPartition changelog, String store, long records) {
            System.out.println("restored " + store + " " + changelog.partition() + " " + records);
        }
    }
}
