package conformance;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.debezium.engine.ChangeEvent;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.connect.storage.MemoryOffsetBackingStore;
import org.apache.kafka.connect.util.Callback;

/**
 * Commits row changes and the engine's position in PostgreSQL's log in one Kafka transaction. With its own offset
 * stores, the embedded engine delivers at least once.
 */
public final class TransactionalStore extends MemoryOffsetBackingStore {
    private static final TopicPartition POSITIONS = new TopicPartition("engine-positions", 0);
    /** Gives the test time to find a transaction open. */
    private static final Duration HOLD = Duration.ofMillis(200);
    /** Static, because the engine makes the store by reflection. */
    private static final Queue<ChangeEvent<String, String>> CHANGES = new ConcurrentLinkedQueue<>();

    private final Producer<String, String> producer = new KafkaProducer<>(
            Connection.settings(Map.of("transactional.id", "engine")), new StringSerializer(), new StringSerializer());

    /** Adds a change to the transaction that stores the next position. */
    static void add(ChangeEvent<String, String> change) {
        CHANGES.add(change);
    }

    /** After a failure only the stored position is right, so the process must start again from it. */
    static void halt(Exception failure) {
        failure.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    @Override
    public void start() {
        super.start();
        // This ends the transaction of the previous process, and so must come before its positions are read.
        producer.initTransactions();
        try (Consumer<String, String> consumer = new KafkaConsumer<>(
                Connection.settings(Map.of("isolation.level", "read_committed", "auto.offset.reset", "earliest")),
                new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(POSITIONS));
            long end = consumer.endOffsets(List.of(POSITIONS)).get(POSITIONS);
            while (consumer.position(POSITIONS) < end) {
                consumer.poll(Duration.ofMillis(200))
                        .forEach(record -> data.put(bytes(record.key()), bytes(record.value())));
            }
        }
    }

    @Override
    public Future<Void> set(Map<ByteBuffer, ByteBuffer> positions, Callback<Void> callback) {
        try {
            producer.beginTransaction();
            for (var change = CHANGES.poll(); change != null; change = CHANGES.poll()) {
                producer.send(new ProducerRecord<>(change.destination(), change.key(), change.value()));
            }
            positions.forEach((source, position) ->
                    producer.send(new ProducerRecord<>(POSITIONS.topic(), text(source), text(position))));
            producer.flush();
            Thread.sleep(HOLD.toMillis());
            producer.commitTransaction();
        } catch (InterruptedException | RuntimeException failure) {
            halt(failure);
        }
        return super.set(positions, callback);
    }

    @Override
    public Set<Map<String, Object>> connectorPartitions(String connector) {
        throw new UnsupportedOperationException("only Connect's REST interface lists partitions");
    }

    private static ByteBuffer bytes(String text) {
        return ByteBuffer.wrap(text.getBytes(UTF_8));
    }

    private static String text(ByteBuffer bytes) {
        return UTF_8.decode(bytes.duplicate()).toString();
    }
}
