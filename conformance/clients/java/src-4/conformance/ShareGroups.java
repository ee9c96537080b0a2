package conformance;

import static conformance.Scenarios.same;
import static conformance.Scenarios.scenario;
import static conformance.Scenarios.until;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.SharePartitionOffsetInfo;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.consumer.ShareConsumer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Share groups (KIP-932), whose classes release 3.9 lacks. */
public final class ShareGroups {
    private static final Duration PATIENCE = Duration.ofSeconds(60);
    private static final Duration POLL = Duration.ofMillis(100);
    private static final int RECORDS = 40;

    private ShareGroups() {}

    public static void main(String[] args) {
        scenario("share-group", ShareGroups::twoMembersOnOnePartition);
        Scenarios.end();
    }

    /** Each committed record is accepted once, some after a release or a renewal, and no aborted one is delivered. */
    private static String twoMembersOnOnePartition() throws Exception {
        String name = Clients.topic("share", 1);
        List<Integer> accepted = new ArrayList<>();
        try (Admin admin = Clients.admin()) {
            List<AlterConfigOp> configs = List.of(
                    set("share.auto.offset.reset", "earliest"), set("share.isolation.level", "read_committed"));
            admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, name), configs)).all().get();
            fill(name);
            try (ShareConsumer<String, String> one = member(name); ShareConsumer<String, String> other = member(name)) {
                List<String> renewed = new ArrayList<>();
                until("all records", PATIENCE, () -> {
                    work(one, accepted, renewed);
                    work(other, accepted, renewed);
                    return accepted.size() >= RECORDS && progress(admin, name).lag().orElseThrow() == 0;
                });
                same(2, admin.describeShareGroups(List.of(name)).all().get().get(name).members().size(), "members");
            }
            same(IntStream.range(0, RECORDS).boxed().toList(), accepted.stream().sorted().toList(), "accepted records");
            admin.alterShareGroupOffsets(name, Map.of(new TopicPartition(name, 0), 3L)).all().get();
            same(3L, progress(admin, name).startOffset(), "the start offset after a reset");
            admin.deleteShareGroups(List.of(name)).all().get();
        }
        return "";
    }

    private static void fill(String topic) throws Exception {
        try (Producer<String, String> producer = Clients.owner(topic)) {
            for (int first = 0; first < RECORDS; first += 10) {
                producer.beginTransaction();
                Clients.put(producer, topic, 0, "-1", "-1");
                producer.abortTransaction();
                producer.beginTransaction();
                Clients.put(producer, topic, 0, IntStream.range(first, first + 10).mapToObj(String::valueOf).toArray(String[]::new));
                producer.commitTransaction();
            }
        }
    }

    private static void work(ShareConsumer<String, String> member, List<Integer> accepted, List<String> renewed) {
        for (ConsumerRecord<String, String> record : member.poll(POLL)) {
            int number = Integer.parseInt(record.value());
            if (number % 7 == 0 && record.deliveryCount().orElseThrow() == 1) {
                member.acknowledge(record, AcknowledgeType.RELEASE);
            } else if (number % 9 == 0 && !renewed.contains(record.value())) {
                renewed.add(record.value());
                member.acknowledge(record, AcknowledgeType.RENEW);
            } else {
                accepted.add(number);
                member.acknowledge(record, AcknowledgeType.ACCEPT);
            }
        }
        member.commitSync().values().forEach(failure -> Scenarios.check(failure.isEmpty(), "acknowledgment: " + failure));
    }

    private static SharePartitionOffsetInfo progress(Admin admin, String name) throws Exception {
        return admin.listShareGroupOffsets(Map.of(name, new ListShareGroupOffsetsSpec())).all().get().get(name)
                .get(new TopicPartition(name, 0));
    }

    private static ShareConsumer<String, String> member(String name) {
        Map<String, Object> settings = Connection.settings();
        settings.putAll(Map.of("group.id", name, "max.poll.records", 4, "share.acknowledgement.mode", "explicit",
                "share.acquire.mode", "record_limit"));
        ShareConsumer<String, String> member = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        member.subscribe(List.of(name));
        return member;
    }

    private static AlterConfigOp set(String key, String value) {
        return new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET);
    }
}
