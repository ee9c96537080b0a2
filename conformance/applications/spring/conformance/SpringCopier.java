package conformance;

import java.util.Map;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.ConcurrentMessageListenerContainer;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.MessageListener;
import org.springframework.kafka.transaction.KafkaTransactionManager;

/** Copies orders to receipts in a listener container's transactions. The arguments are the group protocol and the number of threads. */
public final class SpringCopier {
    private SpringCopier() {}

    public static void main(String[] args) throws InterruptedException {
        String broker = System.getenv("ONCELOG_CLIENT_BOOTSTRAP");
        Map<String, Object> reading = Map.of("bootstrap.servers", broker, "group.id", "receipts", "group.protocol", args[0],
                "isolation.level", "read_committed", "auto.offset.reset", "earliest");
        Map<String, Object> writing = Map.of("bootstrap.servers", broker);
        var consumers = new DefaultKafkaConsumerFactory<>(reading, new StringDeserializer(), new StringDeserializer());
        var producers = new DefaultKafkaProducerFactory<>(writing, new StringSerializer(), new StringSerializer());
        producers.setTransactionIdPrefix("receipts-");
        var template = new KafkaTemplate<>(producers);
        MessageListener<String, String> copy = order -> template.send("receipts", order.key(), order.value());
        var properties = new ContainerProperties("orders");
        properties.setMessageListener(copy);
        properties.setKafkaAwareTransactionManager(new KafkaTransactionManager<>(producers));
        var container = new ConcurrentMessageListenerContainer<>(consumers, properties);
        container.setConcurrency(Integer.parseInt(args[1]));
        container.start();
        Thread.currentThread().join();
    }
}
