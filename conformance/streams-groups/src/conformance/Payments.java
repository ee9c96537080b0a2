package conformance;

import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyQueryMetadata;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StoreQueryParameters;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Repartitioned;
import org.apache.kafka.streams.processor.api.FixedKeyProcessor;
import org.apache.kafka.streams.processor.api.FixedKeyProcessorContext;
import org.apache.kafka.streams.processor.api.FixedKeyRecord;
import org.apache.kafka.streams.state.QueryableStoreTypes;
import org.apache.kafka.streams.state.Stores;

/**
 * One instance of an application that counts the payments of each account. Its argument is a file of properties.
 *
 * <p>Every result ends with the client id of its writer, so that a reader can tell whose transaction is open.
 */
public final class Payments {
    private static final String COUNTS = "counts";
    private static final AtomicBoolean HAS_RUN_A_TASK = new AtomicBoolean();
    private static volatile long startNanos;
    private static volatile boolean mustFail;

    private Payments() {}

    public static void main(String[] arguments) throws IOException, InterruptedException {
        Properties settings = new Properties();
        try (var file = Files.newBufferedReader(Path.of(arguments[0]))) {
            settings.load(file);
        }
        KafkaStreams streams = new KafkaStreams(topology(settings.getProperty("client.id")), settings);
        CountDownLatch failed = new CountDownLatch(1);
        streams.setStateListener((state, before) -> {
            System.out.println("state " + state);
            if (state == KafkaStreams.State.ERROR) {
                failed.countDown();
            }
        });
        // No thread is replaced, so an error that a broker causes ends the process and the scenario.
        streams.setUncaughtExceptionHandler(error -> mustFail
                ? StreamThreadExceptionResponse.SHUTDOWN_APPLICATION
                : StreamThreadExceptionResponse.SHUTDOWN_CLIENT);
        serve(streams, Integer.parseInt(settings.getProperty("application.server").split(":")[1]));
        Runtime.getRuntime().addShutdownHook(
                new Thread(() -> System.out.println("closed " + streams.close(Duration.ofMinutes(2)))));
        startNanos = System.nanoTime();
        streams.start();
        failed.await();
        System.exit(3);
    }

    private static Topology topology(String writer) {
        StreamsBuilder builder = new StreamsBuilder();
        KTable<String, String> owners = builder.table("owners", Materialized.as(Stores.inMemoryKeyValueStore("owners")));
        KStream<String, String> payments = builder.<String, String>stream("payments").processValues(Probe::new);
        payments.mapValues(account -> account + " " + writer).to("receipts");
        payments.map((payment, account) -> KeyValue.pair(account, payment))
                .repartition(Repartitioned.as("by-account"))
                .leftJoin(owners, (payment, owner) -> payment + " " + owner)
                .groupByKey()
                .aggregate(() -> "0", (account, payment, last) -> (count(last) + 1) + " " + payment, Materialized.as(COUNTS))
                .toStream()
                .mapValues(total -> total + " " + writer)
                .to("totals");
        return builder.build();
    }

    private static long count(String total) {
        return Long.parseLong(total.split(" ")[0]);
    }

    private static void serve(KafkaStreams streams, int port) throws IOException {
        HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", port), 0);
        route(server, "/hosts", account -> {
            KeyQueryMetadata found = streams.queryMetadataForKey(COUNTS, account, Serdes.String().serializer());
            return found.activeHost().port()
                    + found.standbyHosts().stream().map(host -> " " + host.port()).collect(Collectors.joining());
        });
        var counts = StoreQueryParameters.fromNameAndType(COUNTS, QueryableStoreTypes.<String, String>keyValueStore());
        route(server, "/active", account -> String.valueOf(streams.store(counts).get(account)));
        route(server, "/standby", account -> String.valueOf(streams.store(counts.enableStaleStores()).get(account)));
        route(server, "/fail", nothing -> {
            mustFail = true;
            return "the next payment fails";
        });
        server.start();
    }

    private static void route(HttpServer server, String path, UnaryOperator<String> answer) {
        server.createContext(path, exchange -> {
            String text;
            try {
                text = answer.apply(exchange.getRequestURI().getQuery());
            } catch (RuntimeException error) {
                text = error.toString();
            }
            byte[] body = text.getBytes(StandardCharsets.UTF_8);
            exchange.sendResponseHeaders(200, body.length);
            exchange.getResponseBody().write(body);
            exchange.close();
        });
    }

    /** Kafka Streams initializes a processor when its task begins to run. */
    private static final class Probe implements FixedKeyProcessor<String, String, String> {
        private FixedKeyProcessorContext<String, String> context;

        @Override
        public void init(FixedKeyProcessorContext<String, String> given) {
            context = given;
            if (!HAS_RUN_A_TASK.getAndSet(true)) {
                System.out.println("first task after " + (System.nanoTime() - startNanos) / 1_000_000 + " ms");
            }
            System.out.println("runs " + context.taskId());
        }

        @Override
        public void process(FixedKeyRecord<String, String> payment) {
            if (mustFail) {
                throw new IllegalStateException("this instance was told to fail");
            }
            context.forward(payment);
        }
    }
}
