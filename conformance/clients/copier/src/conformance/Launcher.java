package conformance;

import java.lang.reflect.Field;
import java.util.Arrays;
import java.util.List;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.common.config.ConfigDef;

/**
 * Starts one of Kafka's tools with the security settings as the defaults of its clients, because
 * TransactionalMessageCopier has no option for client settings.
 */
final class Launcher {
    private Launcher() {}

    /** Takes the tool's class, followed by its arguments. */
    public static void main(String[] args) throws ReflectiveOperationException {
        for (Class<?> config : List.of(ProducerConfig.class, ConsumerConfig.class)) {
            Field field = config.getDeclaredField("CONFIG");
            field.setAccessible(true);
            ConfigDef definition = (ConfigDef) field.get(null);
            Connection.security().forEach((name, value) -> {
                ConfigDef.ConfigKey key = definition.configKeys().remove(name);
                definition.define(key.name, key.type, value, key.importance, key.documentation);
            });
        }
        Object arguments = Arrays.copyOfRange(args, 1, args.length);
        Class.forName(args[0]).getMethod("main", String[].class).invoke(null, arguments);
    }
}
