package conformance;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Copies orders to receipts. The arguments are its kind, as in `copier.py`, and the group protocol. */
public final class Copier {
    private Copier() {}

    public static void main(String[] args) {
        boolean rewinds = args[0].equals("right");
        String reset = args[0].equals("latest") ? "latest" : "earliest";
        String broker = System.getenv("ONCELOG_CLIENT_BOOTSTRAP");
        Map<String, Object> reading = Map.of("bootstrap.servers", broker, "group.id", "receipts", "group.protocol", args[1],
                "isolation.level", "read_committed", "enable.auto.commit", false, "auto.offset.reset", reset,
                "max.poll.records", 10);
        Map<String, Object> writing = Map.of("bootstrap.servers", broker, "transactional.id", "receipts-1");
        try (var consumer = new KafkaConsumer<>(reading, new StringDeserializer(), new StringDeserializer());
                var producer = new KafkaProducer<>(writing, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            consumer.subscribe(List.of("orders"));
            int unread = Integer.parseInt(System.getenv("RECORDS"));
            while (rewinds || unread > 0) {
                var batch = consumer.poll(Duration.ofMillis(200));
                if (batch.isEmpty()) {
                    continue;
                }
                unread -= batch.count();
                producer.beginTransaction();
                try {
                    batch.forEach(order -> producer.send(new ProducerRecord<>("receipts", order.key(), order.value())));
                    producer.sendOffsetsToTransaction(batch.nextOffsets(), consumer.groupMetadata());
                    producer.commitTransaction();
                } catch (KafkaException failed) {
                    producer.abortTransaction();
                    if (rewinds) {
                        batch.partitions().forEach(part -> consumer.seek(part, batch.records(part).get(0).offset()));
                    } else if (!args[0].equals("wrong")) {
                        return;
                    }
                }
            }
        }
    }
}
