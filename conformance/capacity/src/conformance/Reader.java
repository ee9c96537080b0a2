package conformance;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Prints the committed values of a topic's three partitions. The arguments are the brokers, the topic and the rack. */
public final class Reader {
    private Reader() {}

    public static void main(String[] args) {
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", args[0],
                "client.rack", args[2],
                "isolation.level", "read_committed",
                "auto.offset.reset", "none");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            var partitions = List.of(0, 1, 2).stream().map(index -> new TopicPartition(args[1], index)).toList();
            consumer.assign(partitions);
            partitions.forEach(partition -> consumer.seek(partition, 0));
            while (true) {
                consumer.poll(Duration.ofMillis(200)).forEach(record -> System.out.println("read " + record.value()));
            }
        }
    }
}
