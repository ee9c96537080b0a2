package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// transaction commits one transaction from this partition on, and returns the time at which its commit began.
type transaction func(lowest int) time.Time

func tx() figures {
	createTopic(*topic, *partitions)
	value := payload()
	return saturate(func(number int) transaction {
		client := newClient(transactionalID(*topic, number))
		return func(lowest int) time.Time {
			check(client.BeginTransaction())
			for index := range *records {
				client.Produce(ctx, recordOfTransaction(lowest, index, value), checkRecord)
			}
			check(client.Flush(ctx))
			flushed := time.Now()
			check(client.EndTransaction(ctx, (lowest**aborts)%100 >= *aborts))
			return flushed
		}
	})
}

// saturate lets each producer commit one transaction after another.
func saturate(newProducer func(number int) transaction) figures {
	var consumed atomic.Int64
	start(*readers, func(int) {
		client := newClient(kgo.ConsumeTopics(*topic))
		for {
			consumed.Add(int64(poll(client).NumRecords()))
		}
	})
	transact := make([]transaction, *producers)
	start(*producers, func(number int) {
		transact[number] = newProducer(number)
		transact[number](number)
	}).Wait()

	var commits, transactions latencies
	measured := windowAfter(time.Now())
	running := start(*producers, func(number int) {
		due := time.Now().Add(timeOf(number))
		for lowest := number + 1; !measured.isOver(); lowest++ {
			time.Sleep(time.Until(due))
			due = due.Add(timeOf(*producers))
			began := time.Now()
			flushed := transact[number](lowest)
			if now := time.Now(); measured.has(now) {
				commits.add(now.Sub(flushed))
				transactions.add(now.Sub(began))
			}
		}
	})
	time.Sleep(time.Until(measured.begin))
	consumed.Store(0)
	if *limit > 0 {
		fmt.Fprintln(os.Stderr, "measuring")
	}
	out := measured.spent()
	if *readers > 0 {
		out["consumed_percent"] = 100 * float64(consumed.Load()) / float64(transactions.count()**records**readers)
	}
	running.Wait()
	commits.report(out, "commit")
	transactions.report(out, "tx")
	out["tx_per_s"] = float64(transactions.count()) / float64(*seconds)
	for _, name := range []string{"cpu", "thread_cpu", "client_cpu"} {
		if percent, isMeasured := out[name+"_percent"]; isMeasured {
			out[name+"_per_tx_us"] = percent * 1e4 / out["tx_per_s"]
		}
	}
	return out
}

// recordOfTransaction spreads a transaction's records over the partitions from lowest on.
func recordOfTransaction(lowest int, index int, value []byte) *kgo.Record {
	return &kgo.Record{Topic: *topic, Partition: int32((lowest + index%*span) % *partitions), Value: value}
}

// etl copies a fixed number of records. Its time runs from the first record polled to the last commit.
func etl() figures {
	copies := *topic + copiesSuffix
	createTopic(*topic, *partitions)
	createTopic(copies, *partitions)
	total := max(20_000, 400**records)
	source := newClient()
	value := payload()
	for number := range total {
		key := []byte(strconv.Itoa(number))
		source.Produce(ctx, &kgo.Record{Topic: *topic, Partition: int32(number % *partitions), Key: key, Value: value}, checkRecord)
	}
	check(source.Flush(ctx))

	var copied, firstPoll, lastCommit atomic.Int64
	unfinished, finish := context.WithCancel(ctx)
	defer finish()
	// All members get partitions first, or a fast broker would finish before the second one has joined.
	var unassigned sync.WaitGroup
	unassigned.Add(*producers)
	start(*producers, func(number int) {
		markAssigned := sync.OnceFunc(unassigned.Done)
		onAssigned := func(_ context.Context, _ *kgo.Client, assigned map[string][]int32) {
			if len(assigned[*topic]) > 0 {
				markAssigned()
			}
		}
		own := options(transactionalID(*topic, number), kgo.ConsumerGroup(*topic), kgo.ConsumeTopics(*topic),
			kgo.OnPartitionsAssigned(onAssigned), kgo.HeartbeatInterval(500*time.Millisecond))
		session := must(kgo.NewGroupTransactSession(own...))
		defer session.Close()
		unassigned.Wait()
		for {
			fetches := session.PollRecords(unfinished, *records)
			if unfinished.Err() != nil {
				return
			}
			check(fetches.Err())
			firstPoll.CompareAndSwap(0, time.Now().UnixNano())
			check(session.Begin())
			for record := range fetches.RecordsAll() {
				session.Produce(ctx, &kgo.Record{Topic: copies, Partition: record.Partition, Key: record.Key, Value: record.Value}, checkRecord)
			}
			isCommitted := must(session.End(ctx, kgo.TryCommit))
			if isCommitted && copied.Add(int64(fetches.NumRecords())) >= int64(total) {
				lastCommit.Store(time.Now().UnixNano())
				finish()
			}
		}
	}).Wait()
	checkEachKeyOnce(copies, total)
	return figures{"records_per_s": float64(total) / time.Duration(lastCommit.Load()-firstPoll.Load()).Seconds()}
}

func checkEachKeyOnce(topic string, total int) {
	client := newClient(kgo.ConsumeTopics(topic))
	defer client.Close()
	seen := map[string]bool{}
	for len(seen) < total {
		for record := range poll(client).RecordsAll() {
			if seen[string(record.Key)] {
				log.Fatalf("record %s was copied twice", record.Key)
			}
			seen[string(record.Key)] = true
		}
	}
}

func visible() figures {
	createTopic(*topic, 1)
	arrivals := make(chan time.Time, 1)
	go func() {
		consumer := newClient(kgo.ConsumeTopics(*topic))
		for {
			for range poll(consumer).NumRecords() {
				arrivals <- time.Now()
			}
		}
	}()
	producer := newClient(transactionalID(*topic, 0))
	value := payload()
	transact := func() time.Duration {
		check(producer.BeginTransaction())
		check(producer.ProduceSync(ctx, &kgo.Record{Topic: *topic, Value: value}).FirstErr())
		began := time.Now()
		check(producer.EndTransaction(ctx, kgo.TryCommit))
		return (<-arrivals).Sub(began)
	}
	transact()
	var seen latencies
	for measured := windowAfter(time.Now()); !measured.isOver(); {
		if latency := transact(); time.Now().After(measured.begin) {
			seen.add(latency)
		}
	}
	out := figures{}
	seen.report(out, "seen")
	return out
}

func produce() figures {
	createTopic(*topic, *partitions)
	var acks latencies
	var total, counted atomic.Int64
	value := payload()
	measured := windowAfter(time.Now())
	running := start(*producers, func(int) {
		client := newClient(kgo.MaxBufferedRecords(20_000), kgo.ProducerBatchMaxBytes(1<<20-100))
		defer client.Close()
		count := 0
		for !measured.isOver() {
			sent := time.Now()
			record := &kgo.Record{Topic: *topic, Partition: int32(count / 256 % *partitions), Value: value}
			client.Produce(ctx, record, func(_ *kgo.Record, err error) {
				check(err)
				// A sample of the latencies spares the cores that the client shares with the broker.
				if now := time.Now(); measured.has(now) && counted.Add(1)%64 == 0 {
					acks.add(now.Sub(sent))
				}
			})
			count++
		}
		check(client.Flush(ctx))
		total.Add(int64(count))
	})
	out := measured.spent()
	running.Wait()
	acks.report(out, "ack")
	out["records_per_s"] = float64(counted.Load()) / float64(*seconds)
	out["mb_per_s"] = out["records_per_s"] * float64(*size) / 1e6
	if *readers > 0 {
		out["consume_mb_per_s"] = consume(int(total.Load()))
	}
	return out
}

// consume reads the topic from its start, and returns the rate in MB a second.
func consume(total int) float64 {
	began := time.Now()
	client := newClient(kgo.ConsumeTopics(*topic), kgo.FetchMaxBytes(50<<20), kgo.FetchMaxPartitionBytes(8<<20))
	defer client.Close()
	for count := 0; count < total; {
		count += poll(client).NumRecords()
	}
	return float64(total**size) / 1e6 / time.Since(began).Seconds()
}

// timeOf returns how long that many transactions must take under the limit.
func timeOf(transactions int) time.Duration {
	if *limit == 0 {
		return 0
	}
	return time.Duration(float64(transactions) / *limit * float64(time.Second))
}
