package conformance;

import org.apache.spark.api.java.function.VoidFunction2;
import org.apache.spark.sql.Dataset;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.streaming.Trigger;

/**
 * Prints the committed records of a topic with Structured Streaming. The arguments are the broker, the topic, the folder
 * of the checkpoint, the rack, which may be empty, and then options of the source as NAME=VALUE.
 */
public final class Job {
    private Job() {}

    public static void main(String[] args) throws Exception {
        SparkSession spark = SparkSession.builder()
                .master("local[1]")
                .config("spark.driver.host", "127.0.0.1")
                .config("spark.ui.enabled", false)
                .config("spark.log.level", "WARN")
                .config("spark.sql.shuffle.partitions", 1)
                .getOrCreate();
        System.out.println("version spark " + spark.version());
        var source = spark.readStream()
                .format("kafka")
                .option("kafka.bootstrap.servers", args[0])
                .option("subscribe", args[1])
                .option("kafka.client.rack", args[3])
                .option("kafka.isolation.level", "read_committed")
                .option("startingOffsets", "earliest");
        for (int at = 4; at < args.length; at++) {
            String[] option = args[at].split("=", 2);
            source = source.option(option[0], option[1]);
        }
        VoidFunction2<Dataset<Row>, Long> print = (records, batch) -> {
            for (Row record : records.collectAsList()) {
                System.out.println("Offset:" + record.getLong(0) + "\t" + record.getString(1));
            }
        };
        source.load()
                .selectExpr("offset", "CAST(value AS STRING)")
                .writeStream()
                .option("checkpointLocation", args[2])
                .trigger(Trigger.ProcessingTime(500))
                .foreachBatch(print)
                .start()
                .awaitTermination();
    }
}
