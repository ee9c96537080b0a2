package conformance;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** A Java consumer that prints what it gets. The arguments are the broker, the topic and, optionally, a group. */
public final class Printer {
    private Printer() {}

    public static void main(String[] args) {
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", args[0], "auto.offset.reset", "earliest",
                "allow.auto.create.topics", false, "fetch.max.wait.ms", 200, "enable.auto.commit", false));
        if (args.length > 2) {
            settings.put("group.id", args[2]);
        }
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            if (args.length > 2) {
                consumer.subscribe(List.of(args[1]));
            } else {
                consumer.assign(List.of(new TopicPartition(args[1], 0)));
            }
            while (true) {
                try {
                    consumer.poll(Duration.ofSeconds(1)).forEach(record -> System.out.println("record " + record.value()));
                } catch (KafkaException failure) {
                    System.out.println("error " + failure);
                }
            }
        }
    }
}
