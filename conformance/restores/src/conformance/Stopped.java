package conformance;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;

/** The Java applications that are stopped during a restore. `stopped.py` lists the commands. */
final class Stopped {
    private static final Duration PATIENCE = Duration.ofSeconds(60);

    private final Map<String, KafkaStreams> running = new HashMap<>();

    private Stopped() {}

    public static void main(String[] args) throws IOException {
        Stopped driver = new Stopped();
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = commands.readLine(); line != null; line = commands.readLine()) {
            try {
                System.out.println("ok " + driver.run(line.split(" ")));
            } catch (KafkaException failure) {
                System.out.println("error " + failure.getClass().getSimpleName());
            }
        }
        System.exit(0);
    }

    private String run(String[] words) {
        switch (words[0]) {
            case "count" -> count(words[1], words[2], words[3], Integer.parseInt(words[4]), words[5]);
            case "stop" -> running.remove(words[1]).close();
            case "state" -> {
                return running.get(words[1]).state().name();
            }
            case "read" -> {
                return read(words[1], Long.parseLong(words[2]), Integer.parseInt(words[3]), words[4], words[5]);
            }
            default -> throw new IllegalArgumentException(words[0]);
        }
        return "";
    }

    private void count(String name, String protocol, String stateDir, int commitMs, String stores) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(name + "-in")
                .groupByKey()
                .count()
                .toStream()
                .mapValues((key, count) -> key + "=" + count)
                .to(name + "-out");
        Properties settings = new Properties();
        settings.putAll(Connection.settings());
        settings.put(StreamsConfig.APPLICATION_ID_CONFIG, name);
        settings.put(StreamsConfig.GROUP_PROTOCOL_CONFIG, protocol);
        settings.put(StreamsConfig.STATE_DIR_CONFIG, stateDir);
        settings.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        settings.put(StreamsConfig.COMMIT_INTERVAL_MS_CONFIG, commitMs);
        settings.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        settings.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        settings.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, 0);
        settings.put(StreamsConfig.producerPrefix("transaction.timeout.ms"), 900_000);
        settings.put(StreamsConfig.TRANSACTIONAL_STATE_STORES_CONFIG, stores.equals("transactional"));
        if (protocol.equals("classic")) {
            // A stopped instance does not leave its group, so the next one waits for this time.
            settings.put("session.timeout.ms", 10_000);
        }
        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        running.put(name, streams);
        streams.start();
    }

    /** Returns the values from a position up to the value `last`. An epoch of -1 is none. */
    private static String read(String topic, long offset, int epoch, String reset, String last) {
        Map<String, Object> settings = Connection.settings(Map.of("auto.offset.reset", reset));
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            TopicPartition partition = new TopicPartition(topic, 0);
            consumer.assign(List.of(partition));
            consumer.seek(partition, new OffsetAndMetadata(offset, Optional.of(epoch).filter(it -> it >= 0), ""));
            List<String> values = new ArrayList<>();
            long end = System.nanoTime() + PATIENCE.toNanos();
            while (!values.contains(last) && System.nanoTime() < end) {
                consumer.poll(Duration.ofMillis(200)).forEach(record -> values.add(record.value()));
            }
            return String.join(" ", values);
        }
    }
}
