package conformance;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Random;
import java.util.TreeMap;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Repartitioned;
import org.apache.kafka.streams.kstream.SessionWindows;
import org.apache.kafka.streams.kstream.Suppressed;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.processor.api.FixedKeyProcessor;
import org.apache.kafka.streams.processor.api.FixedKeyRecord;
import org.apache.kafka.streams.state.Stores;

/** A topology of random operators from Kafka Streams' own builder. It is never run. */
final class RandomTopology {
    private static final Duration MINUTE = Duration.ofMinutes(1);
    private static final int OPERATORS = 21;

    /** The sources with their partitions, which their names repeat: in3a has three. */
    final Map<String, Integer> sources = new TreeMap<>();
    final Properties settings = new Properties();
    private final Random random;
    private final StreamsBuilder builder = new StreamsBuilder();
    private final List<KStream<String, String>> streams = new ArrayList<>();
    private final List<KTable<String, String>> tables = new ArrayList<>();
    private int names;

    RandomTopology(long seed) {
        // The first numbers of neighboring seeds are alike.
        random = new Random(new Random(seed).nextLong());
        settings.put("application.id", "app");
        settings.put("bootstrap.servers", "127.0.0.1:1");
        settings.put("topology.optimization", random.nextInt(3) == 0 ? "all" : "none");
    }

    Topology build() {
        int steps = 1 + random.nextInt(random.nextInt(4) == 0 ? 24 : 8);
        for (int step = 0; step < steps; step++) {
            addOperator();
        }
        streams.forEach(stream -> stream.to("out"));
        tables.forEach(table -> table.toStream().to("out"));
        return builder.build(settings);
    }

    private void addOperator() {
        switch (random.nextInt(OPERATORS)) {
            case 0 -> streams.add(rekeyed().repartition());
            case 1 -> streams.add(stream().repartition(Repartitioned.numberOfPartitions(partitions())));
            case 2 -> streams.add(stream().merge(stream()));
            case 3 -> streams.add(table().toStream());
            case 4 -> streams.add(rekeyed().join(stream(), String::concat, JoinWindows.ofTimeDifferenceWithNoGrace(MINUTE)));
            case 5 -> streams.add(rekeyed().outerJoin(rekeyed(), String::concat, JoinWindows.ofTimeDifferenceWithNoGrace(MINUTE)));
            case 6 -> streams.add(rekeyed().join(table(), String::concat));
            case 7 -> streams.add(stream().leftJoin(table(), String::concat));
            case 8 -> streams.add(stream().join(builder.<String, String>globalTable(source()), (key, value) -> value, String::concat));
            case 9 -> streams.add(rekeyed().groupByKey().windowedBy(TimeWindows.ofSizeWithNoGrace(MINUTE)).reduce(String::concat)
                    .suppress(Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded())).toStream((key, value) -> key.key()));
            case 10 -> streams.add(stream().groupByKey().windowedBy(SessionWindows.ofInactivityGapWithNoGrace(MINUTE))
                    .reduce(String::concat).toStream((key, value) -> key.key()));
            case 11 -> shareStore();
            case 12 -> tables.add(rekeyed().groupByKey().reduce(String::concat));
            case 13 -> tables.add(table().groupBy((key, value) -> KeyValue.pair(value, key))
                    .reduce(String::concat, String::concat));
            case 14 -> tables.add(rekeyed().toTable());
            case 15 -> tables.add(table().join(rekeyed().toTable(), String::concat));
            case 16 -> tables.add(table().join(table(), (String value) -> value, String::concat));
            case 17 -> tables.add(table().leftJoin(table(), (String value) -> value, String::concat));
            case 18 -> tables.add(rekeyed().groupByKey(Grouped.as(name())).<String>cogroup((key, value, sum) -> sum + value)
                    .cogroup(rekeyed().groupByKey(Grouped.as(name())), (key, value, sum) -> sum + value).aggregate(() -> ""));
            case 19 -> tables.add(stream().toTable(Materialized.as(Stores.persistentVersionedKeyValueStore(name(), MINUTE))));
            default -> streams.add(builder.stream(List.of(source(), source())));
        }
    }

    /** Processors with one store are in one subtopology, wherever their records come from. */
    private void shareStore() {
        String store = name();
        builder.addStateStore(Stores.keyValueStoreBuilder(Stores.inMemoryKeyValueStore(store), Serdes.String(), Serdes.String()));
        streams.add(stream().processValues(Ignoring::new, store));
        streams.add(stream().processValues(Ignoring::new, store));
    }

    private static final class Ignoring implements FixedKeyProcessor<String, String, String> {
        @Override
        public void process(FixedKeyRecord<String, String> record) {}
    }

    private KStream<String, String> stream() {
        if (streams.isEmpty() || random.nextInt(3) == 0) {
            streams.add(builder.stream(source()));
            return streams.get(streams.size() - 1);
        }
        return streams.get(random.nextInt(streams.size()));
    }

    private KStream<String, String> rekeyed() {
        return stream().selectKey((key, value) -> value);
    }

    private KTable<String, String> table() {
        if (tables.isEmpty() || random.nextInt(3) == 0) {
            tables.add(builder.table(source()));
            return tables.get(tables.size() - 1);
        }
        return tables.get(random.nextInt(tables.size()));
    }

    private String source() {
        int partitions = partitions();
        String name = "in" + partitions + (char) ('a' + sources.values().stream().filter(it -> it == partitions).count());
        sources.put(name, partitions);
        return name;
    }

    private int partitions() {
        return 1 + random.nextInt(4);
    }

    private String name() {
        return "name-" + names++;
    }
}
