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

/** A fan-out with a filter: each order gets a mail, and one that is paid by card a payment too. */
public final class SpringBilling {
    private SpringBilling() {}

    public static void main(String[] args) throws InterruptedException {
        String broker = System.getenv("ONCELOG_CLIENT_BOOTSTRAP");
        Map<String, Object> reading = Map.of("bootstrap.servers", broker, "group.id", "billing",
                "isolation.level", "read_committed", "auto.offset.reset", "earliest");
        Map<String, Object> writing = Map.of("bootstrap.servers", broker);
        var consumers = new DefaultKafkaConsumerFactory<>(reading, new StringDeserializer(), new StringDeserializer());
        var producers = new DefaultKafkaProducerFactory<>(writing, new StringSerializer(), new StringSerializer());
        producers.setTransactionIdPrefix("billing-");
        var template = new KafkaTemplate<>(producers);
        MessageListener<String, String> bill = order -> {
            String value = order.value();
            if (value.contains("poison")) {
                throw new IllegalArgumentException("the order is malformed");
            }
            template.send("mails", order.key(), value);
            int count = !value.contains("card") || value.contains("drop") ? 0 : value.contains("double") ? 2 : 1;
            for (int sent = 0; sent < count; sent++) {
                template.send("payments", order.key(), value);
            }
        };
        var properties = new ContainerProperties("orders");
        properties.setMessageListener(bill);
        properties.setKafkaAwareTransactionManager(new KafkaTransactionManager<>(producers));
        var container = new ConcurrentMessageListenerContainer<>(consumers, properties);
        container.setConcurrency(2);
        container.start();
        Thread.currentThread().join();
    }
}
