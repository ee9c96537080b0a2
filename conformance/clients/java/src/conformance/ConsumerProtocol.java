package conformance;

import static conformance.Clients.COMMITTED;
import static conformance.Scenarios.same;
import static conformance.Scenarios.until;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ConsumerGroupDescription;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.CooperativeStickyAssignor;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.GroupType;
import org.apache.kafka.common.TopicPartition;

/** Consumers with group.protocol=consumer (KIP-848), alone and beside classic ones. */
final class ConsumerProtocol {
    private static final Duration PATIENCE = Duration.ofSeconds(60);
    private static final Duration POLL = Duration.ofMillis(100);
    private static final int PARTITIONS = 6;

    private static final Map<String, Object> CONSUMER = Map.of("group.protocol", "consumer");
    private static final Map<String, Object> EAGER = Map.of("heartbeat.interval.ms", 500);
    private static final Map<String, Object> COOPERATIVE = Map.of(
            "heartbeat.interval.ms", 500, "partition.assignment.strategy", CooperativeStickyAssignor.class.getName());

    private ConsumerProtocol() {}

    /** A static member subscribes by pattern, commits, restarts, and is fenced under its old identity. */
    static String patternAndInstance() throws Exception {
        String topic = Clients.topic("pattern", 1);
        TopicPartition first = new TopicPartition(topic, 0);
        Map<String, Object> settings = Map.of("group.protocol", "consumer", "group.id", topic, "group.instance.id", "i");
        ConsumerGroupMetadata old;
        try (Admin admin = Clients.admin(); Consumer<String, String> consumer = Clients.consumer(settings)) {
            subscribeOnTheBroker(consumer, "pattern(-later)?-" + Scenarios.RUN);
            awaitPartitions(consumer, 1);
            Clients.topic("pattern-later", 1);
            admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(2))).all().get();
            awaitPartitions(consumer, 3);
            consumer.commitSync(Map.of(first, new OffsetAndMetadata(7)));
            old = consumer.groupMetadata();
        }
        try (Consumer<String, String> consumer = Clients.consumer(settings);
                Producer<String, String> zombie = Clients.owner(topic)) {
            subscribeOnTheBroker(consumer, "pattern(-later)?-" + Scenarios.RUN);
            awaitPartitions(consumer, 3);
            same(old.generationId(), consumer.groupMetadata().generationId(), "the epoch after a restart");
            zombie.beginTransaction();
            Scenarios.refused(CommitFailedException.class,
                    () -> zombie.sendOffsetsToTransaction(Map.of(first, new OffsetAndMetadata(9)), old));
            zombie.abortTransaction();
            same(7L, consumer.committed(consumer.assignment()).get(first).offset(), "the committed offset");
        }
        return "";
    }

    /** Release 3.9 lacks this method, and the sources must compile against it too. */
    private static void subscribeOnTheBroker(Consumer<String, String> consumer, String pattern) throws Exception {
        Class<?> type = Class.forName("org.apache.kafka.clients.consumer.SubscriptionPattern");
        Consumer.class.getMethod("subscribe", type).invoke(consumer, type.getConstructor(String.class).newInstance(pattern));
    }

    private static void awaitPartitions(Consumer<String, String> consumer, int count) throws Exception {
        until(count + " partitions", PATIENCE, () -> {
            consumer.poll(POLL);
            return consumer.assignment().size() == count;
        });
    }

    /** Transactional copiers change to the consumer protocol one by one and back again, while records keep coming. */
    static String migration() throws Exception {
        String input = Clients.topic("migration-in", PARTITIONS);
        String output = Clients.topic("migration-out", 1);
        List<Copier> all = new ArrayList<>();
        int fed;
        try (Admin admin = Clients.admin(); Feeder feeder = new Feeder(input)) {
            List<Copier> running = new ArrayList<>();
            List<Map<String, Object>> starts = List.of(EAGER, EAGER, CONSUMER, CONSUMER, COOPERATIVE, COOPERATIVE);
            for (Map<String, Object> protocol : starts) {
                if (running.size() == 2) {
                    running.remove(0).close();
                }
                all.add(new Copier(input, output, all.size(), protocol));
                running.add(all.get(all.size() - 1));
                awaitBalance(admin, input, running);
            }
            fed = feeder.finish();
            until("all records", PATIENCE, () -> all.stream().mapToInt(Copier::copied).sum() >= fed);
        } finally {
            for (Copier copier : all) {
                copier.close();
            }
        }
        List<Integer> seen = Clients.read(COMMITTED, output, 0).stream().map(Integer::valueOf).sorted().toList();
        Scenarios.check(IntStream.range(0, fed).boxed().toList().equals(seen), fed + " records in, " + seen.size() + " out");
        return fed + " records, " + all.stream().mapToInt(copier -> copier.aborted.get()).sum() + " aborted transactions";
    }

    /** Waits until the group has the type that its members imply, and each of them copies its share. */
    private static void awaitBalance(Admin admin, String group, List<Copier> running) throws Exception {
        GroupType type = running.stream().anyMatch(c -> c.protocol == CONSUMER) ? GroupType.CONSUMER : GroupType.CLASSIC;
        int share = PARTITIONS / running.size();
        until("a first copy", PATIENCE, () -> running.stream().allMatch(copier -> copier.copied() > 0));
        until("a balanced group of type " + type, PATIENCE, () -> {
            ConsumerGroupDescription described = admin.describeConsumerGroups(List.of(group)).all().get().get(group);
            return described.type() == type
                    && described.members().size() == running.size()
                    && described.members().stream().allMatch(m -> m.assignment().topicPartitions().size() == share);
        });
    }

    /** A loop on a thread of its own. Its failure is thrown by {@link #close} or {@link #check}. */
    private abstract static class Loop implements AutoCloseable {
        volatile boolean runs = true;
        private final FutureTask<Void> task = new FutureTask<>(() -> {
            run();
            return null;
        });

        abstract void run() throws Exception;

        void start() {
            Thread thread = new Thread(task);
            thread.setDaemon(true);
            thread.start();
        }

        void check() {
            if (task.isDone()) {
                close();
            }
        }

        @Override
        public void close() {
            runs = false;
            try {
                task.get();
            } catch (Exception failure) {
                throw new IllegalStateException(failure);
            }
        }
    }

    private static final class Feeder extends Loop {
        private final String topic;
        private int fed;

        Feeder(String topic) {
            this.topic = topic;
            start();
        }

        @Override
        void run() throws Exception {
            try (Producer<String, String> producer = Clients.producer(Map.of())) {
                for (; runs; fed++) {
                    Clients.put(producer, topic, fed % PARTITIONS, Integer.toString(fed));
                }
            }
        }

        int finish() {
            close();
            return fed;
        }
    }

    /** Each has its own transactional id, so only the group can fence it. */
    private static final class Copier extends Loop {
        final Map<String, Object> protocol;
        final AtomicInteger aborted = new AtomicInteger();
        private final AtomicInteger copied = new AtomicInteger();
        private final String input;
        private final String output;
        private final int number;

        Copier(String input, String output, int number, Map<String, Object> protocol) {
            this.input = input;
            this.output = output;
            this.number = number;
            this.protocol = protocol;
            start();
        }

        int copied() {
            check();
            return copied.get();
        }

        @Override
        void run() {
            Map<String, Object> settings = new HashMap<>(protocol);
            settings.putAll(Map.of("group.id", input, "isolation.level", COMMITTED));
            try (Producer<String, String> producer = Clients.owner(input + "-" + number);
                    Consumer<String, String> consumer = Clients.consumer(settings)) {
                consumer.subscribe(List.of(input));
                while (runs) {
                    ConsumerRecords<String, String> polled = consumer.poll(POLL);
                    if (!polled.isEmpty()) {
                        copy(polled, consumer, producer);
                    }
                }
            }
        }

        private void copy(
                ConsumerRecords<String, String> polled, Consumer<String, String> consumer, Producer<String, String> producer) {
            producer.beginTransaction();
            Map<TopicPartition, OffsetAndMetadata> next = new HashMap<>();
            for (ConsumerRecord<String, String> record : polled) {
                producer.send(new ProducerRecord<>(output, 0, null, record.value()));
                next.put(new TopicPartition(record.topic(), record.partition()), new OffsetAndMetadata(record.offset() + 1));
            }
            try {
                producer.sendOffsetsToTransaction(next, consumer.groupMetadata());
                producer.commitTransaction();
                copied.addAndGet(polled.count());
            } catch (CommitFailedException fenced) {
                producer.abortTransaction();
                aborted.incrementAndGet();
                Offsets.rewind(consumer);
            }
        }
    }
}
