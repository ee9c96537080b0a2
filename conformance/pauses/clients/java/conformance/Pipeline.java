package conformance;

import static java.nio.file.StandardOpenOption.APPEND;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.AuthorizationException;
import org.apache.kafka.common.errors.OutOfOrderSequenceException;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.processor.StreamPartitioner;

/** A pipeline whose loop is the manual's, or Kafka Streams. The suite's README describes its report. */
public record Pipeline(String bootstrap, String name) {
    private static final int PARTITIONS = 3;
    private static final int ROUNDS = 9000;
    private static final long ROUND_MS = 100;
    private static final Duration POLL = Duration.ofMillis(200);

    public static void main(String[] arguments) throws InterruptedException {
        String level = System.getenv("CLIENT_LOGS") == null ? "warn" : "debug";
        System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", level);
        System.setProperty("org.slf4j.simpleLogger.showDateTime", "true");
        System.setProperty("org.slf4j.simpleLogger.dateTimeFormat", "HH:mm:ss.SSS");
        for (String name : List.of(arguments).subList(1, arguments.length)) {
            new Pipeline(arguments[0], name).start();
        }
        Thread.sleep(ROUNDS * ROUND_MS);
        Runtime.getRuntime().halt(0);
    }

    private void start() {
        // A feeder that starts again must not repeat a number.
        var numbers = new AtomicInteger();
        supervise("feeder", () -> feed(numbers));
        supervise("reader", this::read);
        if (name.startsWith("streams-")) {
            startStreams();
        } else {
            supervise("loop", this::loop);
        }
    }

    private interface Work {
        void run() throws InterruptedException;
    }

    private void supervise(String role, Work work) {
        Runnable repeat = () -> {
            while (true) {
                try {
                    work.run();
                } catch (RuntimeException | InterruptedException failure) {
                    report("error " + role + " fatal: " + failure + " " + failure.getCause());
                }
            }
        };
        new Thread(repeat, name + "-" + role).start();
    }

    private void report(String words) {
        String line = System.currentTimeMillis() + "e-3 " + words.replace('\n', ' ') + "\n";
        try {
            Files.writeString(Path.of(name + ".report"), line, APPEND);
        } catch (IOException failure) {
            throw new UncheckedIOException(failure);
        }
    }

    private String protocol() {
        return name.substring(name.lastIndexOf('-') + 1);
    }

    private KafkaProducer<String, String> producer(String setting, String value) {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, setting, value);
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    private KafkaConsumer<String, String> subscribe(String role, String topic) {
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", bootstrap,
                "group.id", name + "-" + role,
                "group.protocol", protocol().equals("classic") ? "classic" : "consumer",
                "isolation.level", "read_committed",
                "auto.offset.reset", "earliest",
                "enable.auto.commit", role.equals("reader"));
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic), new ConsumerRebalanceListener() {
            @Override
            public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
                report("assigned " + role);
            }

            @Override
            public void onPartitionsRevoked(Collection<TopicPartition> partitions) {}
        });
        return consumer;
    }

    private void feed(AtomicInteger numbers) throws InterruptedException {
        try (var producer = producer("client.id", name + "-feeder")) {
            while (true) {
                int number = numbers.getAndIncrement();
                var record = new ProducerRecord<String, String>(name + "-in", number % PARTITIONS, null, "" + number);
                producer.send(record, (metadata, error) -> {
                    if (error == null) {
                        report("acknowledged " + number);
                    } else {
                        report("error feeder " + error);
                    }
                });
                if (number % PARTITIONS == PARTITIONS - 1) {
                    Thread.sleep(ROUND_MS);
                }
            }
        }
    }

    private void loop() {
        try (var consumer = subscribe("loop", name + "-in"); var producer = producer("transactional.id", name)) {
            producer.initTransactions();
            while (true) {
                var batch = consumer.poll(POLL);
                if (batch.isEmpty()) {
                    continue;
                }
                try {
                    producer.beginTransaction();
                    for (var record : batch) {
                        producer.send(new ProducerRecord<>(name + "-out", record.partition(), null, record.value()));
                    }
                    producer.sendOffsetsToTransaction(batch.nextOffsets(), consumer.groupMetadata());
                    commit(producer);
                } catch (ProducerFencedException | OutOfOrderSequenceException | AuthorizationException fatal) {
                    throw fatal;
                } catch (KafkaException failure) {
                    report("error loop " + failure);
                    producer.abortTransaction();
                    report("abort");
                    rewind(consumer, batch);
                }
            }
        }
    }

    /** A commit that has timed out may have succeeded, so it is repeated until the outcome is known. */
    private void commit(KafkaProducer<?, ?> producer) {
        while (true) {
            try {
                producer.commitTransaction();
                return;
            } catch (TimeoutException failure) {
                report("error loop " + failure);
            }
        }
    }

    private static void rewind(KafkaConsumer<?, ?> consumer, ConsumerRecords<?, ?> batch) {
        var committed = consumer.committed(batch.partitions());
        for (var partition : batch.partitions()) {
            var position = committed.get(partition);
            consumer.seek(partition, position == null ? batch.records(partition).get(0).offset() : position.offset());
        }
    }

    private void read() {
        try (var consumer = subscribe("reader", name + "-out")) {
            while (true) {
                for (var record : consumer.poll(POLL)) {
                    report("result " + record.value() + " " + record.offset());
                }
            }
        }
    }

    /** Kafka Streams handles an abort itself, with a rebalance, and so reports none. */
    @SuppressWarnings("removal") // The partitioner's only abstract method is deprecated.
    private void startStreams() {
        StreamPartitioner<String, String> samePartition =
                (topic, key, value, count) -> Optional.of(Set.of(Integer.parseInt(value) % PARTITIONS));
        var builder = new StreamsBuilder();
        builder.stream(name + "-in", Consumed.with(Serdes.String(), Serdes.String()))
                .to(name + "-out", Produced.with(Serdes.String(), Serdes.String(), samePartition));
        var settings = new StreamsConfig(Map.of(
                "bootstrap.servers", bootstrap,
                "application.id", name + "-loop",
                "group.protocol", protocol(),
                "processing.guarantee", "exactly_once_v2",
                "state.dir", name + "-state"));
        var streams = new KafkaStreams(builder.build(), settings);
        streams.setStateListener((state, previous) -> {
            if (state == KafkaStreams.State.REBALANCING) {
                report("assigned loop");
            }
        });
        streams.setUncaughtExceptionHandler(failure -> {
            report("error loop fatal: " + failure + " " + failure.getCause());
            return StreamThreadExceptionResponse.REPLACE_THREAD;
        });
        streams.start();
    }
}
