package main

import (
	"context"
	"encoding/binary"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// steady begins transactions on a schedule, whatever the broker does, so a stall counts for every transaction that it
// delays. The key of a measured transaction's last record is the time at which it was due.
func steady() figures {
	createTopic(*topic, *partitions)
	touchEveryPartition()
	var seen latencies
	start(*readers, func(int) {
		client := newClient(kgo.ConsumeTopics(*topic), kgo.FetchMaxWait(500*time.Millisecond))
		for count := 0; count < *partitions; {
			count += poll(client).NumRecords()
		}
		go follow(client, &seen)
	}).Wait()

	first := time.Now().Add(time.Second)
	var committed atomic.Int64
	running := start(*producers, func(number int) { committed.Add(keepSchedule(number, first)) })
	out := windowAfter(first).spent()
	running.Wait()
	expected := int(committed.Load()) * *readers
	for ended := time.Now(); seen.count() != expected; time.Sleep(10 * time.Millisecond) {
		if time.Since(ended) > 30*time.Second {
			log.Fatalf("the consumers got %d transactions instead of %d", seen.count(), expected)
		}
	}
	seen.report(out, "seen")
	return out
}

// touchEveryPartition keeps the creation of files out of the measured time.
func touchEveryPartition() {
	client := newClient(kgo.TransactionalID(*topic+"-first"), kgo.TransactionTimeout(3*time.Minute))
	defer client.Close()
	var all []*kgo.Record
	for partition := range int32(*partitions) {
		all = append(all, &kgo.Record{Topic: *topic, Partition: partition})
	}
	check(client.BeginTransaction())
	check(client.ProduceSync(ctx, all...).FirstErr())
	check(client.EndTransaction(ctx, kgo.TryCommit))
}

func follow(client *kgo.Client, seen *latencies) {
	for {
		fetches := client.PollFetches(ctx)
		now := time.Now()
		check(fetches.Err())
		for record := range fetches.RecordsAll() {
			if len(record.Key) > 0 {
				seen.add(now.Sub(time.Unix(0, int64(binary.BigEndian.Uint64(record.Key)))))
			}
		}
	}
}

// keepSchedule runs one producer, and returns the number of its measured transactions.
func keepSchedule(number int, first time.Time) (count int64) {
	client := newClient(transactionalID(*topic, number), kgo.ManualFlushing())
	defer client.Close()
	measured := windowAfter(first)
	random := rand.New(rand.NewPCG(1, uint64(number)))
	period := time.Duration(float64(*producers) / *rate * float64(time.Second))
	offset := period * time.Duration(number) / time.Duration(*producers)
	value := payload()
	for slot := first.Add(offset); slot.Before(measured.end); slot = slot.Add(period) {
		due := slot.Add(time.Duration(random.Int64N(int64(period / 4))))
		if due.Before(measured.begin) && time.Since(due) > period {
			continue // The warm-up leaves no backlog.
		}
		if time.Since(due) > 10*time.Second {
			log.Fatal("the broker is ten seconds behind this rate")
		}
		if wait := time.Until(due); wait > 0 {
			time.Sleep(wait)
			due = time.Now() // A late timer is not the broker's delay.
		}
		check(client.BeginTransaction())
		lowest := random.IntN(*partitions)
		for index := range *records {
			record := recordOfTransaction(lowest, index, value)
			if index == *records-1 && due.After(measured.begin) {
				record.Key = binary.BigEndian.AppendUint64(nil, uint64(due.UnixNano()))
				count++
			}
			client.Produce(ctx, record, checkRecord)
		}
		check(client.Flush(ctx))
		check(client.EndTransaction(ctx, kgo.TryCommit))
	}
	return count
}

// flow writes a burst over all partitions every 10 ms.
func flow() figures {
	const bufferedRecords = 32_000
	name := *topic + neighborSuffix
	createTopic(name, *partitions)
	wanted, stop := context.WithCancel(ctx)
	go func() {
		must(io.Copy(io.Discard, os.Stdin))
		stop()
	}()
	client := newClient(kgo.MaxBufferedRecords(bufferedRecords), kgo.ProducerLinger(5*time.Millisecond))
	var acknowledged atomic.Int64
	count := func(_ *kgo.Record, err error) {
		check(err)
		acknowledged.Add(int64(*size))
	}
	if *expire {
		go deleteWritten(wanted, name)
	}
	value := payload()
	began := time.Now()
	for sent := 0; wanted.Err() == nil; time.Sleep(10 * time.Millisecond) {
		due := min(sent+bufferedRecords, int(time.Since(began).Seconds()**rate*1e6) / *size)
		for ; sent < due; sent++ {
			client.Produce(ctx, &kgo.Record{Topic: name, Partition: int32(sent % *partitions), Value: value}, count)
		}
	}
	return figures{"neighbor_mb_per_s": float64(acknowledged.Load()) / 1e6 / time.Since(began).Seconds()}
}

// deleteWritten lets each segment expire as soon as it is full. Retention would wait for the broker's next check.
func deleteWritten(wanted context.Context, name string) {
	admin := kadm.NewClient(newClient())
	for ; wanted.Err() == nil; time.Sleep(time.Second) {
		check(must(admin.DeleteRecords(ctx, must(admin.ListEndOffsets(ctx, name)).Offsets())).Error())
	}
}
