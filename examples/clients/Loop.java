// Reads orders, and writes exactly one receipt for each order.
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.AuthorizationException;
import org.apache.kafka.common.errors.OutOfOrderSequenceException;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Loop {
    public static void main(String[] args) {
        Map<String, Object> reading = Map.of("bootstrap.servers", "127.0.0.1:9092", "group.id", "receipts",
            "isolation.level", "read_committed", "enable.auto.commit", "false", "auto.offset.reset", "earliest");
        Map<String, Object> writing = Map.of("bootstrap.servers", "127.0.0.1:9092", "transactional.id", "receipts-1");
        try (var consumer = new KafkaConsumer<>(reading, new StringDeserializer(), new StringDeserializer());
             var producer = new KafkaProducer<>(writing, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            consumer.subscribe(List.of("orders"));
            while (true) {
                var batch = consumer.poll(Duration.ofMillis(200));
                if (batch.isEmpty()) {
                    continue;
                }
                try {
                    producer.beginTransaction();
                    for (var order : batch) {
                        producer.send(new ProducerRecord<>("receipts", order.key(), order.value()));
                    }
                    // Before kafka-clients 4.0 there is no nextOffsets(): take each partition's last offset plus one.
                    producer.sendOffsetsToTransaction(batch.nextOffsets(), consumer.groupMetadata());
                    commit(producer);
                } catch (ProducerFencedException | OutOfOrderSequenceException | AuthorizationException fatal) {
                    throw fatal; // exit and restart with new clients
                } catch (KafkaException failed) {
                    System.err.println("aborting the transaction: " + failed);
                    producer.abortTransaction();
                    rewind(consumer, batch);
                }
            }
        }
    }

    /** A commit that timed out may have succeeded, so retry until the outcome is known. */
    static void commit(KafkaProducer<?, ?> producer) {
        while (true) {
            try {
                producer.commitTransaction();
                return;
            } catch (TimeoutException again) {
                System.err.println(again.getMessage());
            }
        }
    }

    static void rewind(KafkaConsumer<?, ?> consumer, ConsumerRecords<?, ?> batch) {
        var committed = consumer.committed(batch.partitions());
        for (var partition : batch.partitions()) {
            var offset = committed.get(partition);
            consumer.seek(partition, offset == null ? batch.records(partition).get(0).offset() : offset.offset());
        }
    }
}
