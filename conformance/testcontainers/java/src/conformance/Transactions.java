package conformance;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.function.Function;
import java.util.function.Supplier;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.Network;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Each class of the Kafka module starts the image that is named, and a transaction is committed and one aborted. */
final class Transactions {
    private static final Duration PATIENCE = Duration.ofSeconds(30);

    public static void main(String[] args) {
        DockerImageName image = DockerImageName.parse(args[0]);
        // The first container of a process also pays for the library's own start.
        for (String run : List.of("first", "second")) {
            try_("KafkaContainer, apache/kafka, " + run,
                () -> new KafkaContainer(image.asCompatibleSubstituteFor("apache/kafka")), KafkaContainer::getBootstrapServers);
        }
        try (Network network = Network.newNetwork()) {
            try_("KafkaContainer, apache/kafka-native, with a listener for its network",
                () -> new KafkaContainer(image.asCompatibleSubstituteFor("apache/kafka-native"))
                    .withNetwork(network).withListener("broker:19092"),
                KafkaContainer::getBootstrapServers);
        }
        try_("ConfluentKafkaContainer, confluentinc/cp-kafka",
            () -> new ConfluentKafkaContainer(image.asCompatibleSubstituteFor("confluentinc/cp-kafka")),
            ConfluentKafkaContainer::getBootstrapServers);
        old(image);
    }

    /** The module's first class, which many tests still use. */
    @SuppressWarnings("deprecation")
    private static void old(DockerImageName image) {
        try_("the old KafkaContainer, confluentinc/cp-kafka",
            () -> new org.testcontainers.containers.KafkaContainer(image.asCompatibleSubstituteFor("confluentinc/cp-kafka")),
            org.testcontainers.containers.KafkaContainer::getBootstrapServers);
    }

    private static <C extends GenericContainer<?>> void try_(String what, Supplier<C> made, Function<C, String> bootstrap) {
        long began = System.nanoTime();
        try (C container = made.get()) {
            container.start();
            long started = System.nanoTime();
            long committed = transactions(bootstrap.apply(container));
            System.out.printf("ok    java: %s: started after %d ms, first commit after %d ms%n",
                what, (started - began) / 1_000_000, (committed - began) / 1_000_000);
        }
    }

    /** Returns the time of the first commit's response. */
    private static long transactions(String bootstrap) {
        String topic = "payments";
        long committed;
        Map<String, Object> producing = Map.of("bootstrap.servers", bootstrap, "transactional.id", "test-" + UUID.randomUUID());
        try (var producer = new KafkaProducer<>(producing, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(topic, "kept"));
            producer.commitTransaction();
            committed = System.nanoTime();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(topic, "aborted"));
            producer.flush();
            producer.abortTransaction();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(topic, "last"));
            producer.commitTransaction();
        }
        List<String> read = read(bootstrap, topic);
        if (!read.equals(List.of("kept", "last"))) {
            throw new AssertionError("read_committed shows " + read);
        }
        return committed;
    }

    private static List<String> read(String bootstrap, String topic) {
        Map<String, Object> consuming = Map.of("bootstrap.servers", bootstrap, "isolation.level", "read_committed",
            "auto.offset.reset", "earliest", "group.id", "test", "enable.auto.commit", false);
        List<String> values = new ArrayList<>();
        try (var consumer = new KafkaConsumer<>(consuming, new StringDeserializer(), new StringDeserializer())) {
            TopicPartition partition = new TopicPartition(topic, 0);
            consumer.assign(List.of(partition));
            long end = consumer.endOffsets(List.of(partition)).get(partition);
            long until = System.nanoTime() + PATIENCE.toNanos();
            while (consumer.position(partition) < end && System.nanoTime() < until) {
                consumer.poll(Duration.ofMillis(100)).forEach(record -> values.add(record.value()));
            }
        }
        return values;
    }

    private Transactions() {}
}
