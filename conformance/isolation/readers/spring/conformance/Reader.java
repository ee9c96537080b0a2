package conformance;

import java.util.Map;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.KafkaMessageListenerContainer;
import org.springframework.kafka.listener.MessageListener;

/** Prints a topic's records. The arguments are the broker, the topic, the group and the rack, which may be empty. */
public final class Reader {
    private Reader() {}

    public static void main(String[] args) throws InterruptedException {
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", args[0], "group.id", args[2], "client.rack", args[3], "auto.offset.reset", "earliest");
        var consumers = new DefaultKafkaConsumerFactory<>(settings, new StringDeserializer(), new StringDeserializer());
        MessageListener<String, String> print = it -> System.out.println("Offset:" + it.offset() + "\t" + it.value());
        var properties = new ContainerProperties(args[1]);
        properties.setMessageListener(print);
        new KafkaMessageListenerContainer<>(consumers, properties).start();
        Thread.currentThread().join();
    }
}
