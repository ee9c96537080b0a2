package conformance;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.consumer.ShareConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Does the jobs of a share group until it is stopped, and prints each that it accepts. A job's name says how it fails. */
public final class Worker {
    private Worker() {}

    public static void main(String[] args) throws InterruptedException {
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", args[0],
                "group.id", "workers",
                "share.acknowledgement.mode", "explicit",
                "share.acquire.mode", "record_limit",
                "max.poll.records", 10,
                "reconnect.backoff.max.ms", 100,
                "retry.backoff.max.ms", 100,
                "default.api.timeout.ms", 2000);
        try (ShareConsumer<String, String> member = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            member.subscribe(List.of("jobs"));
            while (true) {
                try {
                    work(member);
                } catch (KafkaException failure) {
                    System.out.println("failed " + failure);
                    Thread.sleep(50);
                }
            }
        }
    }

    private static void work(ShareConsumer<String, String> member) {
        for (ConsumerRecord<String, String> job : member.poll(Duration.ofMillis(200))) {
            if (job.value().startsWith("rejected")) {
                member.acknowledge(job, AcknowledgeType.REJECT);
            } else if (job.value().startsWith("failing")) {
                member.acknowledge(job, AcknowledgeType.RELEASE);
            } else {
                System.out.println("accepted " + job.value());
                member.acknowledge(job, AcknowledgeType.ACCEPT);
            }
        }
        member.commitSync();
    }
}
