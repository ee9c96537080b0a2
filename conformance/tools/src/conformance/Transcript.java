package conformance;

import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.IntStream;
import kafka.admin.ConfigCommand;
import org.apache.kafka.tools.AclCommand;
import org.apache.kafka.tools.BrokerApiVersionsCommand;
import org.apache.kafka.tools.ClientMetricsCommand;
import org.apache.kafka.tools.ClusterTool;
import org.apache.kafka.tools.ConsoleProducer;
import org.apache.kafka.tools.DelegationTokenCommand;
import org.apache.kafka.tools.FeatureCommand;
import org.apache.kafka.tools.GetOffsetShell;
import org.apache.kafka.tools.GroupsCommand;
import org.apache.kafka.tools.LeaderElectionCommand;
import org.apache.kafka.tools.LogDirsCommand;
import org.apache.kafka.tools.MetadataQuorumCommand;
import org.apache.kafka.tools.TopicCommand;
import org.apache.kafka.tools.TransactionsCommand;
import org.apache.kafka.tools.consumer.group.ConsumerGroupCommand;
import org.apache.kafka.tools.consumer.group.ShareGroupCommand;
import org.apache.kafka.tools.reassign.ReassignPartitionsCommand;
import org.apache.kafka.tools.streams.StreamsGroupCommand;

/** Runs a fixed list of commands and prints their output. `compare.py` compares two such transcripts. */
public final class Transcript {
    private static final String BOOTSTRAP = System.getenv("BOOTSTRAP");
    private static final int BROKERS = Integer.parseInt(System.getenv().getOrDefault("BROKERS", "1"));
    private static final PrintStream OUT = new PrintStream(new FileOutputStream(FileDescriptor.out), true);

    private Transcript() {}

    public static void main(String[] args) throws Exception {
        topics();
        configs();
        cluster();
        groups();
        play("kafka-topics", TopicCommand::main, "--delete", "--topic", "t");
        play("kafka-topics", TopicCommand::main, "--delete", "--topic", "t");
        play("kafka-topics", TopicCommand::main, "--describe", "--topic", "t");
        System.exit(0);
    }

    private static void topics() throws Exception {
        Tool.Command topics = TopicCommand::main;
        play("kafka-topics", topics, "--create", "--topic", "t", "--partitions", "2", "--config", "retention.ms=7200000");
        play("kafka-topics", topics, "--create", "--topic", "t");
        play("kafka-topics", topics, "--create", "--topic", "t", "--if-not-exists");
        play("kafka-topics", topics, "--create", "--topic", "three", "--replication-factor", "3");
        play("kafka-topics", topics, "--create", "--topic", "a b");
        play("kafka-topics", topics, "--create", "--topic", "u", "--config", "no.such.key=1");
        play("kafka-topics", topics, "--create", "--topic", "with.dots");
        play("kafka-topics", topics, "--list");
        play("kafka-topics", topics, "--describe");
        play("kafka-topics", topics, "--describe", "--topic", "t");
        play("kafka-topics", topics, "--describe", "--topic", "no-such-topic");
        play("kafka-topics", topics, "--describe", "--under-replicated-partitions");
        play("kafka-topics", topics, "--describe", "--unavailable-partitions");
        play("kafka-topics", topics, "--describe", "--at-min-isr-partitions", "--exclude-internal");
        play("kafka-topics", topics, "--describe", "--topics-with-overrides");
        play("kafka-topics", topics, "--alter", "--topic", "t", "--partitions", "3");
        play("kafka-topics", topics, "--alter", "--topic", "t", "--partitions", "1");
        Tool.type("one");
        play("kafka-console-producer", ConsoleProducer::main, "--topic", "with.dots");
        play("kafka-get-offsets", GetOffsetShell::main, "--topic", "with.dots");
        play("kafka-get-offsets", GetOffsetShell::main, "--topic", "with.dots", "--time", "earliest");
        play("kafka-get-offsets", GetOffsetShell::main, "--topic", "with.dots", "--time", "max-timestamp");
        play("kafka-get-offsets", GetOffsetShell::main, "--topic", "with.dots", "--time", "earliest-local");
        play("kafka-get-offsets", GetOffsetShell::main, "--topic", "with.dots", "--time", "latest-tiered");
        play("kafka-get-offsets", GetOffsetShell::main, "--topic-partitions", "t:0,t:2");
        play("kafka-get-offsets", GetOffsetShell::main, "--exclude-internal-topics");
        play("kafka-log-dirs", LogDirsCommand::main, "--describe", "--topic-list", "with.dots");
    }

    private static void configs() throws Exception {
        Tool.Command configs = ConfigCommand::main;
        for (String kind : List.of("topics", "brokers", "clients", "users", "ips", "client-metrics", "groups")) {
            play("kafka-configs", configs, "--describe", "--entity-type", kind);
        }
        play("kafka-configs", configs, "--describe", "--entity-type", "topics", "--entity-name", "t");
        play("kafka-configs", configs, "--describe", "--entity-type", "topics", "--entity-name", "t", "--all");
        play("kafka-configs", configs, "--alter", "--entity-type", "topics", "--entity-name", "t", "--add-config",
                "cleanup.policy=delete,segment.bytes=1048576");
        play("kafka-configs", configs, "--alter", "--entity-type", "topics", "--entity-name", "t", "--delete-config",
                "segment.bytes");
        play("kafka-configs", configs, "--describe", "--entity-type", "topics", "--entity-name", "t");
        play("kafka-configs", configs, "--alter", "--entity-type", "clients", "--entity-name", "c", "--add-config",
                "producer_byte_rate=1000");
        play("kafka-configs", configs, "--alter", "--entity-type", "users", "--entity-name", "u", "--add-config",
                "SCRAM-SHA-256=[password=secret]");
        play("kafka-acls", AclCommand::main, "--list");
        play("kafka-acls", AclCommand::main, "--add", "--allow-principal", "User:a", "--operation", "Read", "--topic", "t");
        play("kafka-client-metrics", ClientMetricsCommand::main, "--list");
        Path nothing = Files.createTempFile("client", ".properties");
        try {
            play("kafka-delegation-tokens", DelegationTokenCommand::main, "--describe", "--command-config",
                    nothing.toString());
        } finally {
            Files.delete(nothing);
        }
    }

    private static void cluster() throws Exception {
        play("kafka-broker-api-versions", BrokerApiVersionsCommand::main);
        play("kafka-features", FeatureCommand::main, "describe");
        play("kafka-features", FeatureCommand::main, "upgrade", "--feature", "transaction.version=1");
        play("kafka-features", FeatureCommand::main, "upgrade", "--feature", "no.such.feature=1");
        play("kafka-metadata-quorum", MetadataQuorumCommand::main, "describe", "--status");
        play("kafka-metadata-quorum", MetadataQuorumCommand::main, "describe", "--replication");
        play("kafka-cluster", ClusterTool::main, "cluster-id");
        play("kafka-cluster", ClusterTool::main, "list-endpoints");
        play("kafka-cluster", ClusterTool::main, "list-endpoints", "--include-fenced-brokers");
        play("kafka-cluster", ClusterTool::main, "unregister", "--id", "77");
        play("kafka-leader-election", LeaderElectionCommand::main, "--election-type", "preferred",
                "--all-topic-partitions");
        play("kafka-leader-election", LeaderElectionCommand::main, "--election-type", "preferred", "--topic", "t",
                "--partition", "0");
        play("kafka-leader-election", LeaderElectionCommand::main, "--election-type", "unclean", "--topic", "t",
                "--partition", "9");
        Tool.Command reassign = ReassignPartitionsCommand::main;
        play("kafka-reassign-partitions", reassign, "--list");
        Path plan = Files.createTempFile("plan", ".json");
        try {
            List<Integer> replicas = new ArrayList<>(IntStream.rangeClosed(1, BROKERS).boxed().toList());
            Files.writeString(plan, plan(replicas));
            play("kafka-reassign-partitions", reassign, "--execute", "--reassignment-json-file", plan.toString());
            play("kafka-reassign-partitions", reassign, "--verify", "--reassignment-json-file", plan.toString());
            play("kafka-reassign-partitions", reassign, "--cancel", "--reassignment-json-file", plan.toString());
            replicas.add(77);
            Files.writeString(plan, plan(replicas));
            play("kafka-reassign-partitions", reassign, "--execute", "--reassignment-json-file", plan.toString());
        } finally {
            Files.delete(plan);
        }
    }

    private static String plan(List<Integer> replicas) {
        return "{\"version\": 1, \"partitions\": [{\"topic\": \"t\", \"partition\": 0, \"replicas\": " + replicas + "}]}";
    }

    private static void groups() throws Exception {
        play("kafka-groups", GroupsCommand::main, "--list");
        play("kafka-consumer-groups", ConsumerGroupCommand::main, "--list", "--state");
        play("kafka-consumer-groups", ConsumerGroupCommand::main, "--describe", "--group", "nobody");
        play("kafka-consumer-groups", ConsumerGroupCommand::main, "--reset-offsets", "--group", "g", "--topic", "with.dots",
                "--to-earliest", "--execute");
        play("kafka-consumer-groups", ConsumerGroupCommand::main, "--describe", "--group", "g");
        play("kafka-consumer-groups", ConsumerGroupCommand::main, "--describe", "--group", "g", "--state");
        play("kafka-consumer-groups", ConsumerGroupCommand::main, "--list", "--type");
        play("kafka-consumer-groups", ConsumerGroupCommand::main, "--delete", "--group", "g");
        play("kafka-share-groups", ShareGroupCommand::main, "--list");
        play("kafka-share-groups", ShareGroupCommand::main, "--describe", "--group", "nobody");
        play("kafka-streams-groups", StreamsGroupCommand::main, "--list");
        play("kafka-streams-groups", StreamsGroupCommand::main, "--describe", "--group", "nobody");
        play("kafka-transactions", TransactionsCommand::main, "list");
    }

    /** Runs a command. The address must come first if the command has subcommands. */
    private static void play(String name, Tool.Command command, String... arguments) throws Exception {
        List<String> all = new ArrayList<>(List.of(arguments));
        List<String> address = List.of("--bootstrap-server", BOOTSTRAP);
        boolean isClusterTool = name.equals("kafka-cluster");
        all.addAll(isClusterTool ? all.size() : 0, address);
        String shown = String.join(" ", arguments).replaceAll("/\\S*/(plan|client)[0-9]+", "$1");
        OUT.println("$ " + name + (shown.isEmpty() ? "" : " ") + shown);
        Tool.said(command, all.toArray(new String[0])).forEach(line -> OUT.println("  " + line));
    }
}
