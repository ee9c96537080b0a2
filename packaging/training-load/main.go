// Command training-load sends a broker the work for which the compiler should optimize it.
//
// Each load is a number of records and not a time, so a slow machine gives about the same profile as a fast one.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	transactions          = 6400
	recordsPerTransaction = 10
	abortEvery            = 20
	committedRecords      = (transactions - transactions/abortEvery) * recordsPerTransaction
	plainRecords          = 50_000
	// The gate runs this at the lowest priority, where the client's usual timeouts would pass.
	timeout = 10 * time.Minute
)

type load struct {
	ctx       context.Context
	bootstrap string
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: training-load HOST:PORT")
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Hour)
	defer cancel()
	l := load{ctx: ctx, bootstrap: os.Args[1]}

	// The broker takes other paths for a lone producer than for many that share its flushes.
	for _, producers := range []int{1, 16, 64} {
		topic := fmt.Sprint("orders-", producers)
		var clients sync.WaitGroup
		for number := range producers {
			clients.Go(func() { l.transact(topic, number, transactions/producers) })
		}
		if producers == 16 {
			clients.Go(func() { l.consume(topic, committedRecords) })
		}
		clients.Wait()
	}
	l.copyExactlyOnce("orders-1", "copies", committedRecords)

	codecs := map[string]kgo.CompressionCodec{
		"none":   kgo.NoCompression(),
		"gzip":   kgo.GzipCompression(),
		"snappy": kgo.SnappyCompression(),
		"lz4":    kgo.Lz4Compression(),
		"zstd":   kgo.ZstdCompression(),
	}
	for topic, codec := range codecs {
		l.produce(topic, codec)
		l.consume(topic, plainRecords)
	}
}

func (l load) transact(topic string, number int, count int) {
	client := l.client(kgo.TransactionalID(fmt.Sprint(topic, "-", number)))
	defer client.Close()
	for done := range count {
		check(client.BeginTransaction())
		check(client.ProduceSync(l.ctx, records(topic, recordsPerTransaction)...).FirstErr())
		outcome := kgo.TryCommit
		if done%abortEvery == 0 {
			outcome = kgo.TryAbort
		}
		check(client.EndTransaction(l.ctx, outcome))
	}
}

func (l load) copyExactlyOnce(from string, to string, count int) {
	options := l.options(kgo.TransactionalID(to), kgo.ConsumerGroup(to), kgo.ConsumeTopics(from))
	session, err := kgo.NewGroupTransactSession(options...)
	check(err)
	defer session.Close()
	for count > 0 {
		fetches := session.PollRecords(l.ctx, 2*recordsPerTransaction)
		check(fetches.Err())
		check(session.Begin())
		check(session.ProduceSync(l.ctx, records(to, fetches.NumRecords())...).FirstErr())
		isCommitted, err := session.End(l.ctx, kgo.TryCommit)
		check(err)
		if isCommitted {
			count -= fetches.NumRecords()
		}
	}
}

func (l load) produce(topic string, codec kgo.CompressionCodec) {
	client := l.client(kgo.ProducerBatchCompression(codec))
	defer client.Close()
	check(client.ProduceSync(l.ctx, records(topic, plainRecords)...).FirstErr())
}

func (l load) consume(topic string, count int) {
	client := l.client(kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic))
	defer client.Close()
	for count > 0 {
		fetches := client.PollFetches(l.ctx)
		check(fetches.Err())
		check(client.CommitUncommittedOffsets(l.ctx))
		count -= fetches.NumRecords()
	}
}

func (l load) options(more ...kgo.Opt) []kgo.Opt {
	common := []kgo.Opt{
		kgo.SeedBrokers(l.bootstrap),
		kgo.AllowAutoTopicCreation(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(0),
		kgo.TransactionTimeout(timeout),
		kgo.SessionTimeout(timeout),
		kgo.RebalanceTimeout(timeout),
		kgo.ProduceRequestTimeout(timeout),
		kgo.RequestTimeoutOverhead(timeout),
	}
	return slices.Concat(common, more)
}

func (l load) client(more ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(l.options(more...)...)
	check(err)
	return client
}

// records returns records of different sizes, of which some have a header.
func records(topic string, count int) []*kgo.Record {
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

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
