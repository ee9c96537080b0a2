package conformance;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The Java client's side of the commands in drivers.py. */
final class Driver {
    private final Map<String, KafkaProducer<String, String>> producers = new HashMap<>();
    private final Map<String, List<String>> seen = new HashMap<>();

    private Driver() {}

    public static void main(String[] args) throws IOException, InterruptedException {
        Driver driver = new Driver();
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = commands.readLine(); line != null; line = commands.readLine()) {
            try {
                System.out.println("ok " + driver.run(line.split(" ")));
            } catch (ExecutionException | RuntimeException failure) {
                Throwable cause = failure;
                while (cause.getCause() != null) {
                    cause = cause.getCause();
                }
                System.out.println("error " + cause.getClass().getSimpleName() + " " + cause.getMessage());
            }
        }
        System.exit(0);
    }

    private String run(String[] words) throws ExecutionException, InterruptedException {
        String name = words[1];
        switch (words[0]) {
            case "producer" -> create(name, Map.of("transactional.id", name, "transaction.timeout.ms", 600_000))
                    .initTransactions();
            case "idempotent" -> create(name, Map.of());
            case "begin" -> producers.get(name).beginTransaction();
            case "send" -> producers.get(name).send(new ProducerRecord<>(words[2], words[3])).get();
            case "commit" -> producers.get(name).commitTransaction();
            case "abort" -> producers.get(name).abortTransaction();
            case "consumer" -> {
                List<String> values = new CopyOnWriteArrayList<>();
                seen.put(name, values);
                new Thread(() -> consume(name, words[2], words[3], values)).start();
            }
            case "seen" -> {
                return String.join(" ", seen.get(name));
            }
            default -> throw new IllegalArgumentException(words[0]);
        }
        return "";
    }

    private KafkaProducer<String, String> create(String name, Map<String, ?> own) {
        var producer = new KafkaProducer<>(Connection.settings(own), new StringSerializer(), new StringSerializer());
        var old = producers.put(name, producer);
        if (old != null) {
            old.close(Duration.ZERO);
        }
        return producer;
    }

    private static void consume(String group, String protocol, String topic, List<String> values) {
        var settings = Connection.settings(Map.of("group.id", group, "group.protocol", protocol, "enable.auto.commit", false));
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (true) {
                ConsumerRecords<String, String> records = consumer.poll(Duration.ofMillis(100));
                if (records.isEmpty()) {
                    continue;
                }
                try {
                    consumer.commitSync();
                } catch (CommitFailedException | RebalanceInProgressException removed) {
                    // It joins again at its next poll.
                }
                records.forEach(record -> values.add(record.value()));
            }
        }
    }
}
