package main

import (
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	recordsPerTransaction = 10
	abortEvery            = 20
	plainRecords          = 50_000
	usualPartitions       = 3
)

// train sends a broker the work for which the compiler should optimize it. Each load is a number of records and not a
// time, so a slow machine gives about the same profile as a fast one.
func train() figures {
	time.AfterFunc(3*time.Hour, func() { log.Fatal("the training has not ended after three hours") })
	// The gate runs this at the lowest priority, where the client's usual timeouts would pass.
	const timeout = 10 * time.Minute
	commonOptions = append(commonOptions,
		kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)),
		kgo.TransactionTimeout(timeout),
		kgo.SessionTimeout(timeout),
		kgo.RebalanceTimeout(timeout),
		kgo.ProduceRequestTimeout(timeout),
		kgo.RequestTimeoutOverhead(timeout),
	)

	// The broker takes other paths for a lone producer than for many that share its flushes.
	lone := orders{topic: "lone", partitions: usualPartitions, producers: 1, transactions: 6400}
	lone.run()
	orders{topic: "several", partitions: usualPartitions, producers: 16, consumers: 1, transactions: 6400}.run()
	orders{topic: "many", partitions: usualPartitions, producers: 64, transactions: 6400}.run()
	// These consumers wait at the log's end, in fetch sessions whose partitions are mostly idle.
	orders{topic: "watched", partitions: 100, producers: 2, consumers: 4, transactions: 1600}.run()
	copyExactlyOnce(lone.topic, "copies", lone.committedRecords())

	codecs := map[string]kgo.CompressionCodec{
		"none":   kgo.NoCompression(),
		"gzip":   kgo.GzipCompression(),
		"snappy": kgo.SnappyCompression(),
		"lz4":    kgo.Lz4Compression(),
		"zstd":   kgo.ZstdCompression(),
	}
	for topic, codec := range codecs {
		createTopic(topic, usualPartitions)
		client := newClient(kgo.ProducerBatchCompression(codec))
		check(client.ProduceSync(ctx, variedRecords(topic, plainRecords)...).FirstErr())
		client.Close()
		consumeInGroup(topic, topic, plainRecords)
	}
	return nil
}

// orders is a load of transactions, which each of its consumers reads meanwhile.
type orders struct {
	topic        string
	partitions   int
	producers    int
	consumers    int
	transactions int
}

func (o orders) committedRecords() int {
	return (o.transactions - o.transactions/abortEvery) * recordsPerTransaction
}

func (o orders) run() {
	createTopic(o.topic, o.partitions)
	consuming := start(o.consumers, func(number int) {
		consumeInGroup(o.topic, fmt.Sprint(o.topic, "-", number), o.committedRecords())
	})
	start(o.producers, func(number int) {
		client := newClient(transactionalID(o.topic, number))
		defer client.Close()
		for done := range o.transactions / o.producers {
			check(client.BeginTransaction())
			check(client.ProduceSync(ctx, variedRecords(o.topic, recordsPerTransaction)...).FirstErr())
			outcome := kgo.TryCommit
			if done%abortEvery == 0 {
				outcome = kgo.TryAbort
			}
			check(client.EndTransaction(ctx, outcome))
		}
	}).Wait()
	consuming.Wait()
}

func copyExactlyOnce(from string, to string, count int) {
	createTopic(to, usualPartitions)
	own := options(kgo.TransactionalID(to), kgo.ConsumerGroup(to), kgo.ConsumeTopics(from))
	session := must(kgo.NewGroupTransactSession(own...))
	defer session.Close()
	for count > 0 {
		fetches := session.PollRecords(ctx, 2*recordsPerTransaction)
		check(fetches.Err())
		check(session.Begin())
		check(session.ProduceSync(ctx, variedRecords(to, fetches.NumRecords())...).FirstErr())
		if isCommitted := must(session.End(ctx, kgo.TryCommit)); isCommitted {
			count -= fetches.NumRecords()
		}
	}
}

func consumeInGroup(topic string, group string, count int) {
	client := newClient(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic))
	defer client.Close()
	for count > 0 {
		fetches := client.PollFetches(ctx)
		check(fetches.Err())
		check(client.CommitUncommittedOffsets(ctx))
		count -= fetches.NumRecords()
	}
}

// variedRecords returns records of different sizes, of which some have a header.
func variedRecords(topic string, count int) []*kgo.Record {
	all := make([]*kgo.Record, count)
	for number := range all {
		value := strings.Repeat(fmt.Sprintf(`{"order":%d,"state":"paid"}`, number), 1+number%10*4)
		all[number] = &kgo.Record{Topic: topic, Key: fmt.Append(nil, number), Value: []byte(value)}
		if number%2 == 0 {
			all[number].Headers = []kgo.RecordHeader{{Key: "source", Value: []byte("shop")}}
		}
	}
	return all
}
