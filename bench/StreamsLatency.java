// Measures what commit.interval.ms costs an application of Kafka Streams with exactly_once_v2.
//
//   java -cp 'JARS/*' bench/StreamsLatency.java HOST:PORT INTERVAL_MS
//
// It writes 1,000 records a second, which pass a repartition and a store. A latency runs from the time at which a
// record is due until a read_committed consumer has its result.

import java.nio.file.Files;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

public class StreamsLatency {
    static final int UNMEASURED = 15_000;
    static final int RECORDS = 30_000;

    public static void main(String[] args) throws Exception {
        String name = "latency-" + System.currentTimeMillis();
        String input = name + "-in";
        String output = name + "-out";
        var settings = new Properties();
        settings.put("bootstrap.servers", args[0]);
        try (var admin = Admin.create(settings)) {
            admin.createTopics(Stream.of(input, output).map(it -> new NewTopic(it, 2, (short) 1)).toList()).all().get();
        }
        var producer = new KafkaProducer<>(settings, new LongSerializer(), new LongSerializer());
        var reading = new Properties();
        reading.putAll(settings);
        reading.putAll(Map.of("group.id", output, "isolation.level", "read_committed", "auto.offset.reset", "earliest"));
        var consumer = new KafkaConsumer<>(reading, new LongDeserializer(), new LongDeserializer());
        consumer.subscribe(List.of(output));

        var topology = new StreamsBuilder();
        // Without a cache, each record has a result of its own.
        topology.<Long, Long>stream(input).groupBy((key, due) -> key % 100)
                .reduce((earlier, due) -> due, Materialized.<Long, Long>as(Stores.inMemoryKeyValueStore("last")).withCachingDisabled())
                .toStream().to(output);
        settings.putAll(Map.of(
                "application.id", name, "processing.guarantee", "exactly_once_v2", "commit.interval.ms", args[1],
                "state.dir", Files.createTempDirectory(name).toString(),
                "default.key.serde", Serdes.LongSerde.class, "default.value.serde", Serdes.LongSerde.class));
        var streams = new KafkaStreams(topology.build(), settings);
        streams.start();

        long first = System.nanoTime();
        var feeder = new Thread(() -> {
            for (long number = 0; number < RECORDS; number++) {
                long due = first + number * 1_000_000;
                LockSupport.parkNanos(due - System.nanoTime());
                producer.send(new ProducerRecord<>(input, number, due));
            }
        });
        feeder.setDaemon(true);
        feeder.start();
        var latencies = new ArrayList<Long>();
        while (latencies.size() < RECORDS - UNMEASURED) {
            if (System.nanoTime() - first > 3 * RECORDS * 1_000_000L) {
                System.err.println("results are missing a minute after the last record");
                System.exit(1);
            }
            var results = consumer.poll(Duration.ofSeconds(1));
            for (var result : results) {
                if (result.value() - first >= UNMEASURED * 1_000_000L) {
                    latencies.add((System.nanoTime() - result.value()) / 1_000_000);
                }
            }
        }
        latencies.sort(null);
        System.out.printf("p50 %d ms, p99 %d ms%n", latencies.get(latencies.size() / 2), latencies.get(latencies.size() * 99 / 100));
        streams.close();
        streams.cleanUp();
        System.exit(0);
    }
}
