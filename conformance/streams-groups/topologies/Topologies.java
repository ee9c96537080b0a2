package conformance;

import java.io.DataInputStream;
import java.io.IOException;
import java.lang.reflect.Field;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.message.StreamsGroupHeartbeatRequestData;
import org.apache.kafka.common.message.StreamsGroupHeartbeatRequestData.Subtopology;
import org.apache.kafka.common.message.StreamsGroupHeartbeatRequestData.TopicInfo;
import org.apache.kafka.common.message.StreamsGroupHeartbeatResponseData;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.StreamsGroupHeartbeatRequest;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.errors.TopologyException;
import org.apache.kafka.streams.processor.internals.InternalTopologyBuilder;
import org.apache.kafka.streams.processor.internals.StreamThread;
import org.apache.kafka.streams.processor.internals.TopologyMetadata;

/**
 * Joins a streams group with each of some random topologies, and prints what the broker makes of them.
 * tests/it/groups/streams_groups/topologies.rs explains the format. Arguments: HOST:PORT COUNT.
 */
public final class Topologies {
    private static final int AT_ONCE = 20;
    private static final long PATIENCE_MS = 300_000;
    private static final byte MISSING_INTERNAL_TOPICS = 3;
    private static final byte DELAYED = 5;

    /** The configs of internal topics. The first letter of a topic's short name is its position here. */
    private static final List<String> CONFIGS = new ArrayList<>();

    public static void main(String[] arguments) throws Exception {
        String[] address = arguments[0].split(":");
        int count = Integer.parseInt(arguments[1]);
        List<Group> groups = new ArrayList<>();
        Map<String, Integer> sources = new TreeMap<>();
        for (int seed = 0; groups.size() < count; seed++) {
            RandomTopology random = new RandomTopology(seed);
            try {
                groups.add(new Group(seed, stated(random.build(), new StreamsConfig(random.settings))));
                sources.putAll(random.sources);
            } catch (TopologyException | InvocationTargetException refused) {
                Throwable cause = refused.getCause() == null ? refused : refused.getCause();
                System.err.println("Kafka Streams itself refuses seed " + seed + ": " + cause.getMessage());
            }
        }
        for (int at = 0; at < CONFIGS.size(); at++) {
            System.out.println((char) ('A' + at) + " " + CONFIGS.get(at));
        }
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", arguments[0]));
                Socket socket = new Socket(address[0], Integer.parseInt(address[1]))) {
            socket.setSoTimeout((int) PATIENCE_MS);
            admin.createTopics(sources.entrySet().stream().map(it -> new NewTopic(it.getKey(), it.getValue(), (short) 1)).toList()).all().get();
            // Kafka creates the topic of its coordinator for this request.
            admin.listConsumerGroupOffsets("none").all().get();
            for (int from = 0; from < count; from += AT_ONCE) {
                List<Group> some = groups.subList(from, Math.min(count, from + AT_ONCE));
                settle(some, socket);
                for (Group group : some) {
                    System.out.println(group.id + " | " + group.text + " | " + group.verdict + " | " + group.createdTopics(admin));
                }
            }
        }
    }

    /** Kafka Streams has no public way to a join's topology, so this calls the methods that make it. */
    @SuppressWarnings("unchecked")
    private static List<Subtopology> stated(Topology topology, StreamsConfig config) throws ReflectiveOperationException {
        Field field = Topology.class.getDeclaredField("internalTopologyBuilder");
        Method forBroker = StreamThread.class.getDeclaredMethod("initBrokerTopology", StreamsConfig.class, InternalTopologyBuilder.class);
        Method forRequest = Class.forName("org.apache.kafka.clients.consumer.internals.StreamsGroupHeartbeatRequestManager$HeartbeatState")
                .getDeclaredMethod("fromStreamsToHeartbeatRequest", Map.class);
        Stream.of(field, forBroker, forRequest).forEach(it -> it.setAccessible(true));
        InternalTopologyBuilder builder = (InternalTopologyBuilder) field.get(topology);
        new TopologyMetadata(builder, config).buildAndRewriteTopology();
        return (List<Subtopology>) forRequest.invoke(null, forBroker.invoke(null, config, builder));
    }

    private static void settle(List<Group> groups, Socket socket) throws IOException, InterruptedException {
        long deadline = System.currentTimeMillis() + PATIENCE_MS;
        List<Group> open = new ArrayList<>(groups);
        while (!open.isEmpty()) {
            if (System.currentTimeMillis() > deadline) {
                throw new IllegalStateException("group " + open.get(0).id + " has no verdict");
            }
            for (Group group : open) {
                group.hear(send(group.request, socket));
            }
            open.removeIf(group -> group.verdict != null);
            Thread.sleep(500);
        }
    }

    private static StreamsGroupHeartbeatResponseData send(StreamsGroupHeartbeatRequestData data, Socket socket) throws IOException {
        RequestHeader header = new RequestHeader(ApiKeys.STREAMS_GROUP_HEARTBEAT, (short) 1, "topologies", 0);
        ByteBuffer request = new StreamsGroupHeartbeatRequest(data, header.apiVersion()).serializeWithHeader(header);
        socket.getOutputStream().write(ByteBuffer.allocate(4 + request.remaining()).putInt(request.remaining()).put(request).array());
        DataInputStream input = new DataInputStream(socket.getInputStream());
        ByteBuffer response = ByteBuffer.wrap(input.readNBytes(input.readInt()));
        return (StreamsGroupHeartbeatResponseData) AbstractResponse.parseResponse(response, header).data();
    }

    /** A group with one member. */
    private static final class Group {
        final String id;
        final String text;
        /** The short names of its internal topics. On the broker, the group's id and a hyphen precede them. */
        final Map<String, String> shortNames = new HashMap<>();
        final StreamsGroupHeartbeatRequestData request;
        String verdict;

        Group(int seed, List<Subtopology> subtopologies) {
            id = String.valueOf(seed);
            Set<String> sources = new HashSet<>();
            subtopologies.forEach(it -> sources.addAll(it.sourceTopics()));
            for (Subtopology subtopology : subtopologies) {
                internalTopics(subtopology).filter(topic -> !sources.contains(topic.name())).forEach(this::addShortName);
            }
            text = subtopologies.stream().map(this::text).collect(Collectors.joining("; "));
            for (Subtopology subtopology : subtopologies) {
                internalTopics(subtopology).forEach(topic -> topic.setName(onBroker(topic.name())));
                subtopology.setRepartitionSinkTopics(subtopology.repartitionSinkTopics().stream().map(this::onBroker).toList());
            }
            request = new StreamsGroupHeartbeatRequestData().setGroupId(id).setMemberId("a").setProcessId("p").setRebalanceTimeoutMs(600_000)
                    .setActiveTasks(List.of()).setStandbyTasks(List.of()).setWarmupTasks(List.of()).setClientTags(List.of())
                    .setTopology(new StreamsGroupHeartbeatRequestData.Topology().setSubtopologies(subtopologies));
        }

        private static Stream<TopicInfo> internalTopics(Subtopology subtopology) {
            return Stream.concat(subtopology.repartitionSourceTopics().stream(), subtopology.stateChangelogTopics().stream());
        }

        private void addShortName(TopicInfo topic) {
            String configs = topic.topicConfigs().stream().map(it -> it.key() + "=" + it.value()).sorted().collect(Collectors.joining(" "));
            if (!CONFIGS.contains(configs)) {
                CONFIGS.add(configs);
            }
            shortNames.putIfAbsent(topic.name(), (char) ('A' + CONFIGS.indexOf(configs)) + String.valueOf(shortNames.size()));
        }

        private String onBroker(String name) {
            return shortNames.containsKey(name) ? id + "-" + shortNames.get(name) : name;
        }

        private String shortName(String name) {
            return shortNames.getOrDefault(name, name);
        }

        private String word(TopicInfo topic) {
            return shortName(topic.name()) + (topic.partitions() == 0 ? "" : ":" + topic.partitions());
        }

        private String text(Subtopology subtopology) {
            List<String> words = new ArrayList<>(List.of(subtopology.subtopologyId()));
            words.addAll(subtopology.sourceTopics());
            subtopology.repartitionSourceTopics().forEach(topic -> words.add("<" + word(topic)));
            subtopology.repartitionSinkTopics().forEach(name -> words.add(">" + shortName(name)));
            subtopology.stateChangelogTopics().forEach(topic -> words.add("+" + word(topic)));
            for (var group : subtopology.copartitionGroups()) {
                Stream<String> sources = group.sourceTopics().stream().map(at -> subtopology.sourceTopics().get(at));
                Stream<String> internal = group.repartitionSourceTopics().stream().map(at -> subtopology.repartitionSourceTopics().get(at).name());
                words.add("=" + Stream.concat(sources, internal).map(this::shortName).sorted().collect(Collectors.joining(",")));
            }
            return String.join(" ", words);
        }

        void hear(StreamsGroupHeartbeatResponseData response) {
            Errors error = Errors.forCode(response.errorCode());
            if (error.exception() instanceof RetriableException) {
                return;
            }
            if (error != Errors.NONE) {
                verdict = "error " + error.code();
                return;
            }
            request.setTopology(null).setMemberEpoch(response.memberEpoch());
            for (var status : response.status()) {
                if (status.statusCode() != MISSING_INTERNAL_TOPICS && status.statusCode() != DELAYED) {
                    verdict = "status " + status.statusCode();
                    return;
                }
            }
            if (response.activeTasks() != null && !response.activeTasks().isEmpty()) {
                Map<String, Integer> tasks = new TreeMap<>();
                for (var ids : response.activeTasks()) {
                    if (!ids.partitions().stream().sorted().toList().equals(IntStream.range(0, ids.partitions().size()).boxed().toList())) {
                        throw new IllegalStateException("the only member of group " + id + " lacks a task: " + ids);
                    }
                    tasks.put(ids.subtopologyId(), ids.partitions().size());
                }
                verdict = "tasks " + counts(tasks);
            }
        }

        String createdTopics(Admin admin) throws Exception {
            List<String> names = admin.listTopics().names().get().stream().filter(name -> name.startsWith(id + "-")).toList();
            Map<String, Integer> partitions = new TreeMap<>();
            admin.describeTopics(names).allTopicNames().get()
                    .forEach((name, topic) -> partitions.put(name.substring(id.length() + 1), topic.partitions().size()));
            return ("topics " + counts(partitions)).trim();
        }

        private static String counts(Map<String, Integer> all) {
            return all.entrySet().stream().map(it -> it.getKey() + ":" + it.getValue()).collect(Collectors.joining(" "));
        }
    }
}
