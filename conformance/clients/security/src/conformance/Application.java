package conformance;

import static conformance.Scenarios.same;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.Metric;
import org.apache.kafka.common.MetricName;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Writes numbers in transactions and reads them back as a group member. Topic, group and transactional id share a name. */
final class Application implements AutoCloseable {
    private static final int RECORDS_PER_TRANSACTION = 20;

    final Producer<String, String> producer;
    final Consumer<String, String> consumer;
    private final String name;
    private long written;
    private long read;

    Application(String name, Map<String, ?> login) {
        this.name = name;
        Map<String, Object> writing = Connection.settings(login);
        writing.put("transactional.id", name);
        producer = new KafkaProducer<>(writing, new StringSerializer(), new StringSerializer());
        Map<String, Object> reading = Connection.settings(login);
        reading.putAll(Map.of("group.id", name, "isolation.level", "read_committed", "auto.offset.reset", "earliest",
                "enable.auto.commit", false, "heartbeat.interval.ms", 500, "fetch.max.wait.ms", 100));
        consumer = new KafkaConsumer<>(reading, new StringDeserializer(), new StringDeserializer());
    }

    /** Runs the application for one transaction. */
    static void once(String name, Map<String, ?> login) {
        try (Application application = new Application(name, login)) {
            application.start();
        }
    }

    /** Takes over the transactional id and opens every connection by running a first transaction. */
    void start() {
        producer.initTransactions();
        consumer.subscribe(List.of(name));
        transact();
    }

    /** Commits one transaction and reads each of its records once and in order. A failure is not retried. */
    void transact() {
        producer.beginTransaction();
        for (int n = 0; n < RECORDS_PER_TRANSACTION; n++) {
            producer.send(new ProducerRecord<>(name, 0, null, Long.toString(written++)));
        }
        producer.commitTransaction();
        while (read < written) {
            for (ConsumerRecord<String, String> record : poll()) {
                same(Long.toString(read++), record.value(), "the next record of " + name);
            }
        }
    }

    ConsumerRecords<String, String> poll() {
        ConsumerRecords<String, String> records;
        do {
            records = consumer.poll(Duration.ofSeconds(1));
        } while (records.isEmpty());
        return records;
    }

    long transactions() {
        return written / RECORDS_PER_TRANSACTION;
    }

    /** One of the clients' own counters, summed over the producer and the consumer. */
    long count(String metric) {
        return count(producer.metrics(), metric) + count(consumer.metrics(), metric);
    }

    static long count(Map<MetricName, ? extends Metric> metrics, String name) {
        Metric found = metrics.values().stream()
                .filter(metric -> metric.metricName().name().equals(name))
                .findFirst()
                .orElseThrow();
        return ((Number) found.metricValue()).longValue();
    }

    @Override
    public void close() {
        producer.close(Duration.ZERO);
        consumer.close();
    }
}
