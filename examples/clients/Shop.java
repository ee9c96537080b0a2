// Commits one transaction to the broker that docs/guide/securing.md sets up.
// docs/reference/clients.md has its client.properties.
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.StringSerializer;

public class Shop {
    public static void main(String[] args) throws Exception {
        var settings = new java.util.Properties();
        settings.load(new java.io.FileReader("client.properties"));
        settings.put("transactional.id", "shop-1");
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>("orders", "from Java"));
            producer.commitTransaction();
        }
    }
}
