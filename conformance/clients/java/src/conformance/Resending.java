package conformance;

import static conformance.Clients.COMMITTED;
import static conformance.Clients.read;
import static conformance.Scenarios.same;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ProducerState;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;

/** Checks that retried requests take effect once. */
final class Resending {
    private Resending() {}

    private static final String PID_FILE = System.getenv("BROKER_PID_FILE");
    private static final Map<String, Object> SMALL_BATCHES = Map.of(
            "batch.size", 200, "linger.ms", 0, "max.in.flight.requests.per.connection", 5);

    /** With many batches in flight, the broker's producer state must match what was sent. */
    static String idempotence() throws Exception {
        String topic = Clients.topic("idempotence", 1);
        int records = 2000;
        try (Producer<String, String> producer = Clients.producer(SMALL_BATCHES);
                Admin admin = Clients.admin()) {
            acknowledged(send(producer, topic, 0, records));
            TopicPartition partition = new TopicPartition(topic, 0);
            List<ProducerState> producers =
                    admin.describeProducers(List.of(partition)).partitionResult(partition).get().activeProducers();
            same(1, producers.size(), "producers of the partition");
            same(records - 1, producers.get(0).lastSequence(), "last sequence");
            same(0, producers.get(0).producerEpoch(), "epoch");
            same(true, producers.get(0).currentTransactionStartOffset().isEmpty(), "no transaction");
        }
        same(numbers(records), read(COMMITTED, topic, 0), "records in their order");
        return records + " records";
    }

    /**
     * The broker is stopped for longer than a request may take: the client gives the request up, connects again and
     * sends it again, and the broker finds both when it goes on. Needs the broker's process. In a cluster the
     * pause is longer than the lease, so the request goes to the next leader, and the paused one must not store it.
     */
    static void whileTheBrokerIsPaused() {
        if (PID_FILE == null) {
            Scenarios.skip("resend", "the broker's process is not known");
            Scenarios.skip("resend-commit", "the broker's process is not known");
            return;
        }
        Scenarios.scenario("resend", Resending::resend);
        Scenarios.scenario("resend-commit", Resending::resendCommit);
    }

    private static String resend() throws Exception {
        String topic = Clients.topic("resend", 1);
        double retries;
        try (Producer<String, String> producer = impatient(Map.of())) {
            acknowledged(send(producer, topic, 0, 50));
            List<Future<RecordMetadata>> sent = paused(() -> send(producer, topic, 50, 200));
            acknowledged(sent);
            retries = producer.metrics().entrySet().stream()
                    .filter(metric -> metric.getKey().name().equals("record-retry-total")
                            && metric.getKey().group().equals("producer-metrics"))
                    .mapToDouble(metric -> (Double) metric.getValue().metricValue())
                    .sum();
        }
        Scenarios.check(retries > 0, "nothing was sent again");
        same(numbers(200), read(COMMITTED, topic, 0), "records in their order");
        return (long) retries + " records sent again";
    }

    /** A retried EndTxn is applied once and succeeds (C-16). */
    private static String resendCommit() throws Exception {
        String topic = Clients.topic("resend-commit", 1);
        try (Producer<String, String> producer = impatient(Map.of("transactional.id", topic))) {
            producer.initTransactions();
            for (int n = 0; n < 2; n++) {
                producer.beginTransaction();
                Clients.put(producer, topic, 0, "value-" + n);
                paused(() -> {
                    producer.commitTransaction();
                    return null;
                });
            }
        }
        same(List.of("value-0", "value-1"), read(COMMITTED, topic, 0), COMMITTED);
        same(4L, Clients.end(COMMITTED, topic, 0), "one marker each");
        return "2 commits";
    }

    private static Producer<String, String> impatient(Map<String, Object> settings) {
        Map<String, Object> all = new HashMap<>(SMALL_BATCHES);
        all.put("request.timeout.ms", 1000);
        all.put("delivery.timeout.ms", 60_000);
        all.put("max.block.ms", 60_000);
        all.putAll(settings);
        return Clients.producer(all);
    }

    /** Runs the action while the broker is paused for 2.5 seconds. */
    private static <T> T paused(Callable<T> action) throws Exception {
        String broker = Files.readString(Path.of(PID_FILE)).strip();
        Thread on = new Thread(() -> {
            try {
                TimeUnit.MILLISECONDS.sleep(2500);
                signal("-CONT", broker);
            } catch (Exception stopped) {
                throw new IllegalStateException(stopped);
            }
        });
        signal("-STOP", broker);
        on.start();
        try {
            return action.call();
        } finally {
            on.join();
        }
    }

    private static void signal(String signal, String process) throws Exception {
        same(0, new ProcessBuilder("kill", signal, process).inheritIO().start().waitFor(), "kill " + signal);
    }

    private static List<Future<RecordMetadata>> send(
            Producer<String, String> producer, String topic, int from, int to) {
        List<Future<RecordMetadata>> sent = new ArrayList<>();
        for (int n = from; n < to; n++) {
            sent.add(producer.send(new ProducerRecord<>(topic, 0, null, Integer.toString(n))));
        }
        return sent;
    }

    private static void acknowledged(List<Future<RecordMetadata>> sent) throws Exception {
        for (Future<RecordMetadata> one : sent) {
            one.get();
        }
    }

    private static List<String> numbers(int count) {
        return IntStream.range(0, count).mapToObj(Integer::toString).toList();
    }
}
