package conformance;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Prints as many records as its second argument says, and commits the offset after each, as Spring does. */
public final class Reader {
    private Reader() {}

    public static void main(String[] args) {
        int unread = Integer.parseInt(args[1]);
        // Without a policy, the consumer fails if it takes a committed offset for a truncation.
        Map<String, Object> settings = Map.of("bootstrap.servers", args[0], "group.id", "readers", "enable.auto.commit", false,
                "isolation.level", "read_committed", "auto.offset.reset", args[2].equals("first") ? "earliest" : "none");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            while (unread > 0) {
                for (var record : consumer.poll(Duration.ofMillis(200))) {
                    System.out.println(record.value());
                    var next = new OffsetAndMetadata(record.offset() + 1, record.leaderEpoch(), "");
                    consumer.commitSync(Map.of(new TopicPartition(record.topic(), record.partition()), next));
                    unread--;
                }
            }
        }
    }
}
