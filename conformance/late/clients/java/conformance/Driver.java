package conformance;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringSerializer;

/** The driver for the Java client. The suite's README describes its orders. */
public final class Driver {
    private static final Map<String, KafkaProducer<String, String>> PRODUCERS = new ConcurrentHashMap<>();

    public static void main(String[] arguments) throws IOException {
        var threads = Executors.newCachedThreadPool();
        try (var input = new BufferedReader(new InputStreamReader(System.in))) {
            input.lines().forEach(line -> threads.execute(() -> answer(arguments[0], line.split(" "))));
        }
        System.exit(0);
    }

    private static void answer(String bootstrap, String[] words) {
        try {
            obey(bootstrap, words);
            System.out.println(words[0] + " ok");
        } catch (Exception failure) {
            System.out.println(words[0] + " error " + failure.toString().replace('\n', ' '));
        }
    }

    private static void send(KafkaProducer<String, String> producer, ProducerRecord<String, String> record)
            throws InterruptedException, ExecutionException {
        try {
            producer.send(record).get();
        } catch (ExecutionException failure) {
            // The future fails just before the producer does. An abort between the two would not ask for a new epoch.
            while (!hasFailed(producer)) {
                Thread.yield();
            }
            throw failure;
        }
    }

    /** Within a transaction, this call changes nothing and always throws. */
    private static boolean hasFailed(KafkaProducer<String, String> producer) {
        try {
            producer.beginTransaction();
            return true;
        } catch (IllegalStateException stillOpen) {
            return !stillOpen.getMessage().contains("from state IN_TRANSACTION");
        } catch (KafkaException failed) {
            return true;
        }
    }

    // Only this constructor makes a group's metadata without a consumer.
    @SuppressWarnings("removal")
    private static void obey(String bootstrap, String[] words) throws Exception {
        var name = words[0];
        var producer = PRODUCERS.get(name);
        switch (words[1]) {
            case "init" -> {
                var settings = new HashMap<String, Object>();
                settings.put("bootstrap.servers", bootstrap);
                settings.put("client.id", name);
                settings.put("transactional.id", name);
                if (words[2].equals("impatient")) {
                    settings.put("retries", 5);
                    settings.put("retry.backoff.max.ms", 100);
                }
                PRODUCERS.put(name, new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer()));
                PRODUCERS.get(name).initTransactions();
            }
            case "begin" -> producer.beginTransaction();
            case "send" -> {
                var record = new ProducerRecord<String, String>("out", Integer.valueOf(words[2]), null, words[3]);
                if (words.length > 4) {
                    producer.send(record);
                } else {
                    send(producer, record);
                }
            }
            case "offsets" -> {
                var offset = new OffsetAndMetadata(Long.parseLong(words[3]));
                var own = new TopicPartition("in", Integer.parseInt(words[2]));
                var offsets = Map.of(new TopicPartition("in", 0), offset, own, offset);
                producer.sendOffsetsToTransaction(offsets, new ConsumerGroupMetadata(name));
            }
            case "commit" -> producer.commitTransaction();
            case "abort" -> producer.abortTransaction();
            case "close" -> PRODUCERS.remove(name).close(Duration.ZERO);
            default -> throw new IllegalArgumentException(words[1]);
        }
    }
}
