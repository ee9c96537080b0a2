package conformance;

import com.google.protobuf.DescriptorProtos.FileDescriptorProto;
import com.google.protobuf.Descriptors.FileDescriptor;
import com.google.protobuf.DynamicMessage;
import com.google.protobuf.TextFormat;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.HexFormat;
import java.util.Map;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericData;

/**
 * Writes a refund with a serializer, and prints its bytes. It then prints what a deserializer makes of the bytes on its input.
 * Both are called by reflection, because Confluent's implement a relocated copy of Kafka's interfaces.
 */
public final class Serdes {
    private static final String AVRO = """
            {"type": "record", "name": "Refund", "fields": [{"name": "id", "type": "long"}, {"name": "reason", "type": "string"}]}""";
    /** The refund is the second message, so its bytes have to name it. */
    private static final String PROTOBUF = """
            name: "shop.proto" package: "shop" syntax: "proto3"
            message_type { name: "Order" field { name: "total" number: 1 type: TYPE_INT64 label: LABEL_OPTIONAL } }
            message_type {
              name: "Refund"
              field { name: "id" number: 1 type: TYPE_INT64 label: LABEL_OPTIONAL }
              field { name: "reason" number: 2 type: TYPE_STRING label: LABEL_OPTIONAL }
            }""";

    private Serdes() {}

    /** The arguments are the registry's URL, the topic, and the name of the two classes without "Serializer". */
    public static void main(String[] args) throws Exception {
        Map<String, Object> settings = Map.of(
                "schema.registry.url", args[0],
                "apicurio.registry.url", args[0].replace("ccompat/v7", "registry/v3"),
                "apicurio.registry.auto-register", true);
        Object refund = args[2].contains("Avro") ? avro() : protobuf();
        byte[] bytes = (byte[]) call(args[2] + "Serializer", settings, "serialize", args[1], Object.class, refund);
        System.out.println(HexFormat.of().formatHex(bytes));
        byte[] copy = HexFormat.of().parseHex(new BufferedReader(new InputStreamReader(System.in)).readLine());
        Object read = call(args[2] + "Deserializer", settings, "deserialize", args[1], byte[].class, copy);
        System.out.println(read.toString().strip().replace('\n', ' '));
        // Apicurio's client leaves threads running.
        System.exit(0);
    }

    private static Object call(String name, Map<String, Object> settings, String method, String topic, Class<?> type, Object value)
            throws ReflectiveOperationException {
        Object serde = Class.forName(name).getConstructor().newInstance();
        serde.getClass().getMethod("configure", Map.class, boolean.class).invoke(serde, settings, false);
        return serde.getClass().getMethod(method, String.class, type).invoke(serde, topic, value);
    }

    private static Object avro() {
        GenericData.Record refund = new GenericData.Record(new Schema.Parser().parse(AVRO));
        refund.put("id", 7L);
        refund.put("reason", "late");
        return refund;
    }

    private static Object protobuf() throws Exception {
        FileDescriptor file = FileDescriptor.buildFrom(TextFormat.parse(PROTOBUF, FileDescriptorProto.class), new FileDescriptor[0]);
        DynamicMessage.Builder refund = DynamicMessage.newBuilder(file.findMessageTypeByName("Refund"));
        TextFormat.merge("id: 7 reason: 'late'", refund);
        return refund.build();
    }
}
