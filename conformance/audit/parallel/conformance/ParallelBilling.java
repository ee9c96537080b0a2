package conformance;

import io.confluent.parallelconsumer.ParallelConsumerOptions;
import io.confluent.parallelconsumer.ParallelStreamProcessor;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Pays orders out of their order. One that is slow holds its offset back while later ones are paid. */
public final class ParallelBilling {
    private ParallelBilling() {}

    public static void main(String[] args) {
        String broker = System.getenv("ONCELOG_CLIENT_BOOTSTRAP");
        Map<String, Object> reading = Map.of("bootstrap.servers", broker, "group.id", "billing", "enable.auto.commit", false,
                "isolation.level", "read_committed", "auto.offset.reset", "earliest");
        Map<String, Object> writing = Map.of("bootstrap.servers", broker, "transactional.id", "billing-1");
        var options = ParallelConsumerOptions.<String, String>builder()
                .consumer(new KafkaConsumer<>(reading, new StringDeserializer(), new StringDeserializer()))
                .producer(new KafkaProducer<>(writing, new StringSerializer(), new StringSerializer()))
                .ordering(ParallelConsumerOptions.ProcessingOrder.KEY)
                .commitMode(ParallelConsumerOptions.CommitMode.PERIODIC_TRANSACTIONAL_PRODUCER)
                .allowEagerProcessingDuringTransactionCommit(true)
                .build();
        ParallelStreamProcessor<String, String> processor = ParallelStreamProcessor.createEosStreamProcessor(options);
        processor.subscribe(List.of("orders"));
        processor.pollAndProduceMany(order -> {
            if (order.offset() % 10 == 3) {
                LockSupport.parkNanos(1_500_000_000L);
            }
            int count = order.value().contains("drop") ? 0 : order.value().contains("double") ? 2 : 1;
            return Collections.nCopies(count, new ProducerRecord<>("payments", order.key(), order.value()));
        });
    }
}
