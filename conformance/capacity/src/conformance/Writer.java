package conformance;

import java.util.Map;
import java.util.Random;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Sends records of 1 KB with the producer's default settings, and prints the time and the acknowledged bytes ten times a
 * second. The arguments are the brokers, the topic and the seconds.
 */
public final class Writer {
    private Writer() {}

    public static void main(String[] args) {
        byte[] value = new byte[1000];
        new Random(1).nextBytes(value);
        AtomicLong acknowledged = new AtomicLong();
        Map<String, Object> settings = Map.of("bootstrap.servers", args[0]);
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            long began = System.nanoTime();
            double told = 0;
            for (double now = 0; now < Double.parseDouble(args[2]); now = (System.nanoTime() - began) / 1e9) {
                producer.send(new ProducerRecord<>(args[1], value), (metadata, error) -> {
                    if (error != null) {
                        error.printStackTrace();
                        Runtime.getRuntime().halt(1);
                    }
                    acknowledged.addAndGet(value.length);
                });
                if (now > told + 0.1) {
                    told = now;
                    System.out.println("total " + now + " " + acknowledged.get());
                }
            }
        }
    }
}
