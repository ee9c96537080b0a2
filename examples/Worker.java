// Runs the jobs of the topic jobs, one at a time. docs/guide/queues.md explains it.
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

public class Worker {
    public static void main(String[] args) throws InterruptedException {
        Map<String, Object> config = Map.of("bootstrap.servers", "localhost:9092", "group.id", "workers",
            "share.acknowledgement.mode", "explicit", "share.acquire.mode", "record_limit", "max.poll.records", "1");
        try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("jobs"));
            while (true) {
                for (var job : consumer.poll(Duration.ofSeconds(1))) {
                    try {
                        run(job.value());
                        consumer.acknowledge(job, AcknowledgeType.ACCEPT);
                    } catch (IllegalArgumentException permanent) {
                        System.err.println("rejected: " + permanent.getMessage());
                        consumer.acknowledge(job, AcknowledgeType.REJECT);
                    } catch (RuntimeException temporary) {
                        int attempt = job.deliveryCount().orElseThrow();
                        System.err.println("attempt " + attempt + " failed: " + temporary);
                        Thread.sleep(Math.min(5_000 * attempt, 20_000));  // a released job comes back at once
                        consumer.acknowledge(job, AcknowledgeType.RELEASE);
                    }
                }
                for (var error : consumer.commitSync().values()) {
                    error.ifPresent(cause -> System.err.println("not acknowledged, so the job may run again: " + cause));
                }
            }
        }
    }

    static void run(String job) {
        if (!job.startsWith("mail ")) {
            throw new IllegalArgumentException(job);
        }
        System.out.println("done: " + job);
    }
}
