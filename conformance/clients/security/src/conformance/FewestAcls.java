package conformance;

import static conformance.Scenarios.refused;
import static conformance.Scenarios.same;

import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.errors.GroupAuthorizationException;
import org.apache.kafka.common.errors.TopicAuthorizationException;
import org.apache.kafka.common.errors.TransactionalIdAuthorizationException;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;

/** The four ACLs that docs/guide/securing.md gives a read-process-write application are enough, and each is needed. */
final class FewestAcls {
    private static final Map<AclBinding, Class<? extends Exception>> NEEDED = Map.of(
            allow(AclOperation.WRITE, ResourceType.TRANSACTIONAL_ID, "copy"), TransactionalIdAuthorizationException.class,
            allow(AclOperation.READ, ResourceType.GROUP, "copy"), GroupAuthorizationException.class,
            allow(AclOperation.READ, ResourceType.TOPIC, "input"), TopicAuthorizationException.class,
            allow(AclOperation.WRITE, ResourceType.TOPIC, "output"), TopicAuthorizationException.class);

    private FewestAcls() {}

    static String eachIsNeeded() throws Exception {
        Application.once("input", login("admin"));
        try (Admin admin = Admin.create(Connection.settings(login("admin")))) {
            admin.createTopics(List.of(new NewTopic("output", 1, (short) 1))).all().get();
            admin.createAcls(NEEDED.keySet()).all().get();
            for (AclBinding acl : NEEDED.keySet()) {
                same(List.of(acl), List.copyOf(admin.deleteAcls(List.of(acl.toFilter())).all().get()), "deleted ACLs");
                refused(NEEDED.get(acl), FewestAcls::copy);
                admin.createAcls(List.of(acl)).all().get();
            }
            copy();
        }
        return "commits with " + NEEDED.size() + " ACLs and is refused without any one of them";
    }

    private static void copy() throws Exception {
        try (Application copier = new Application("copy", login("copier"))) {
            copier.producer.initTransactions();
            copier.consumer.subscribe(List.of("input"));
            ConsumerRecords<String, String> records = copier.poll();
            copier.producer.beginTransaction();
            for (var record : records) {
                copier.producer.send(new ProducerRecord<>("output", record.value())).get();
            }
            copier.producer.sendOffsetsToTransaction(records.nextOffsets(), copier.consumer.groupMetadata());
            copier.producer.commitTransaction();
        }
    }

    private static Map<String, String> login(String user) {
        return Logins.password("SCRAM-SHA-512", user, Logins.PASSWORD);
    }

    private static AclBinding allow(AclOperation operation, ResourceType type, String name) {
        return new AclBinding(new ResourcePattern(type, name, PatternType.LITERAL),
                new AccessControlEntry("User:copier", "*", operation, AclPermissionType.ALLOW));
    }
}
