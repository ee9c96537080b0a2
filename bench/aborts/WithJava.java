import java.util.ArrayList;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** The load `tx` of txbench with the Java client. It prints the transactions that have ended in a second. */
public final class WithJava {
    private static final int RECORDS = 10;
    private static final int SPAN = 2;
    private static final int PARTITIONS = 6;
    private static final byte[] VALUE = new byte[1024];
    private static final Map<String, String> FLAGS = new HashMap<>();

    public static void main(String[] arguments) throws Exception {
        for (var argument : arguments) {
            FLAGS.put(argument.split("=")[0], argument.split("=")[1]);
        }
        var producers = new ArrayList<KafkaProducer<byte[], byte[]>>();
        for (int number = 0; number < flag("-producers"); number++) {
            Map<String, Object> settings = Map.of(
                    "bootstrap.servers", FLAGS.get("-b"),
                    "transactional.id", FLAGS.get("-topic") + "-" + number,
                    "linger.ms", 0);
            producers.add(new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer()));
            producers.get(number).initTransactions();
        }
        long begin = System.currentTimeMillis() + 1000L * flag("-warm");
        var loads = producers.stream().<Callable<Integer>>map(producer -> () -> saturate(producer, begin)).toList();
        var threads = Executors.newCachedThreadPool();
        double ended = 0;
        for (var load : threads.invokeAll(loads)) {
            ended += load.get();
        }
        System.out.println("{\"tx_per_s\": " + ended / flag("-seconds") + "}");
        threads.shutdown();
    }

    private static int flag(String name) {
        return Integer.parseInt(FLAGS.get(name));
    }

    private static int saturate(KafkaProducer<byte[], byte[]> producer, long begin) {
        long end = begin + 1000L * flag("-seconds");
        int aborts = flag("-aborts");
        int ended = 0;
        for (int number = 1; System.currentTimeMillis() < end; number++) {
            producer.beginTransaction();
            for (int index = 0; index < RECORDS; index++) {
                int partition = (number + index % SPAN) % PARTITIONS;
                producer.send(new ProducerRecord<>(FLAGS.get("-topic"), partition, null, VALUE));
            }
            producer.flush();
            if (number * aborts % 100 < aborts) {
                producer.abortTransaction();
            } else {
                producer.commitTransaction();
            }
            long now = System.currentTimeMillis();
            ended += begin < now && now < end ? 1 : 0;
        }
        return ended;
    }
}
