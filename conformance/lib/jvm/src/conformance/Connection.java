package conformance;

import java.io.IOException;
import java.io.Reader;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import java.util.stream.Stream;

/** How a client reaches the broker: its address and, in a secure run, the TLS and SASL settings. */
public final class Connection {
    private static final String FILE = System.getenv("JAVA_PROPERTIES");

    private Connection() {}

    /** The security settings, which are empty in a plaintext run. */
    public static Properties security() {
        Properties security = new Properties();
        if (FILE != null) {
            try (Reader reader = Files.newBufferedReader(Path.of(FILE))) {
                security.load(reader);
            } catch (IOException failed) {
                throw new UncheckedIOException(failed);
            }
        }
        return security;
    }

    public static Map<String, Object> settings() {
        return settings(Map.of());
    }

    /** The settings of the connection, overridden by the client's own. */
    public static Map<String, Object> settings(Map<String, ?> own) {
        Map<String, Object> all = new HashMap<>();
        all.put("bootstrap.servers", System.getenv("BOOTSTRAP"));
        security().forEach((name, value) -> all.put((String) name, value));
        all.putAll(own);
        return all;
    }

    /** The arguments of one of Kafka's tools, preceded by the security settings if there are any. */
    public static String[] arguments(String... own) {
        return FILE == null
                ? own
                : Stream.concat(Stream.of("--command-config", FILE), Stream.of(own)).toArray(String[]::new);
    }
}
