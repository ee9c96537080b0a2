package conformance;

import io.debezium.engine.ChangeEvent;
import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;
import io.debezium.engine.spi.OffsetCommitPolicy;
import java.io.Reader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Properties;

/** Runs Debezium's embedded engine with the settings in a file, and exits if the engine stops. */
public final class Engine {
    private Engine() {}

    public static void main(String[] args) throws Exception {
        Properties settings = new Properties();
        try (Reader file = Files.newBufferedReader(Path.of(args[0]))) {
            settings.load(file);
        }
        settings.put("offset.storage", TransactionalStore.class.getName());
        DebeziumEngine.create(Json.class)
                .using(settings)
                .using(OffsetCommitPolicy.always())
                .using((succeeded, message, failure) -> TransactionalStore.halt(new Exception(message, failure)))
                .notifying((changes, committer) -> {
                    for (ChangeEvent<String, String> change : changes) {
                        TransactionalStore.add(change);
                        committer.markProcessed(change);
                    }
                    committer.markBatchFinished();
                })
                .build()
                .run();
    }
}
