package conformance;

import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.KafkaSinkBuilder;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.runtime.state.StateSnapshotContext;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;

/** Copies the topic "input" to "orders" exactly once, in an embedded Flink cluster. System properties configure it. */
public final class StallingJob {
    private static final int SUBTASKS = 2;

    private StallingJob() {}

    public static void main(String[] args) throws Exception {
        String bootstrap = System.getProperty("bootstrap");
        String restore = System.getProperty("restore");
        Configuration settings = new Configuration();
        for (String host : new String[] {"rest.bind-address", "jobmanager.bind-host", "taskmanager.bind-host"}) {
            settings.setString(host, "127.0.0.1");
        }
        settings.setString("execution.checkpointing.interval", "1s");
        settings.setString("execution.checkpointing.min-pause", "1s");
        settings.setString("execution.checkpointing.dir", System.getProperty("checkpoints"));
        settings.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
        settings.setString("restart-strategy.type", "none");
        if (restore != null) {
            settings.setString("execution.state-recovery.path", restore);
        }
        KafkaSource<String> source = KafkaSource.<String>builder()
                .setBootstrapServers(bootstrap)
                .setTopics("input")
                .setStartingOffsets(OffsetsInitializer.earliest())
                .setValueOnlyDeserializer(new SimpleStringSchema())
                .build();
        KafkaSinkBuilder<String> sink = KafkaSink.<String>builder()
                .setBootstrapServers(bootstrap)
                .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder()
                        .setTopic("orders")
                        .setKeySerializationSchema(new SimpleStringSchema())
                        .setValueSerializationSchema(new SimpleStringSchema())
                        .build())
                .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
                .setTransactionNamingStrategy(TransactionNamingStrategy.valueOf(System.getProperty("naming")))
                .setTransactionalIdPrefix("flink-orders");
        if (System.getProperty("timeout") != null) {
            sink.setProperty("transaction.timeout.ms", System.getProperty("timeout"));
        }
        var env = StreamExecutionEnvironment.getExecutionEnvironment(settings);
        env.setParallelism(SUBTASKS);
        env.fromSource(source, WatermarkStrategy.noWatermarks(), "input").uid("input")
                .transform("stall", Types.STRING, new Stall(restore == null)).uid("stall")
                .sinkTo(sink.build()).uid("output");
        env.execute("copy");
    }

    /**
     * Blocks its task right after one checkpoint. Other threads complete that checkpoint, but the sink runs in the same task
     * and never hears of it, so it does not commit.
     */
    private static final class Stall extends AbstractStreamOperator<String>
            implements OneInputStreamOperator<String, String> {
        private static final long serialVersionUID = 1;
        private static final int RECORDS_BEFORE = 100;
        private static final AtomicInteger READY = new AtomicInteger();
        private static final AtomicLong LAST_CHECKPOINT = new AtomicLong(Long.MAX_VALUE);

        private final boolean enabled;
        private int records;

        Stall(boolean enabled) {
            this.enabled = enabled;
        }

        @Override
        public void processElement(StreamRecord<String> record) {
            if (++records == RECORDS_BEFORE) {
                READY.incrementAndGet();
            }
            output.collect(record);
        }

        @Override
        public void snapshotState(StateSnapshotContext context) throws Exception {
            super.snapshotState(context);
            long checkpoint = context.getCheckpointId();
            // Another subtask may have passed this checkpoint, so all stop at a later one.
            if (enabled && READY.get() == SUBTASKS) {
                LAST_CHECKPOINT.compareAndSet(Long.MAX_VALUE, checkpoint + 2);
            }
            if (checkpoint >= LAST_CHECKPOINT.get()) {
                getContainingTask().getMailboxExecutorFactory().createExecutor(0).execute(() -> {
                    System.out.println("stalled after checkpoint " + checkpoint);
                    new CountDownLatch(1).await();
                }, "stall");
            }
        }
    }
}
