// Testcontainers for Go starts the image that is named, and a transaction is committed and one aborted.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"slices"
	"time"

	"github.com/testcontainers/testcontainers-go/modules/kafka"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	topic    = "payments"
	patience = 60 * time.Second
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: main IMAGE")
	}
	for _, run := range []string{"first", "second"} {
		if err := try(os.Args[1], run); err != nil {
			log.Fatal(err)
		}
	}
}

func try(image, run string) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	began := time.Now()
	container, err := kafka.Run(ctx, image)
	if err != nil {
		return fmt.Errorf("start: %w", err)
	}
	started := time.Since(began)
	brokers, err := container.Brokers(ctx)
	if err != nil {
		return err
	}
	committed, err := transactions(ctx, brokers)
	if err != nil {
		return err
	}
	answered := committed.Sub(began)
	ending := time.Now()
	if err := container.Terminate(ctx); err != nil {
		return fmt.Errorf("end: %w", err)
	}
	fmt.Printf("ok    go: kafka.Run, %s: started after %d ms, first commit after %d ms, ended in %d ms\n",
		run, started.Milliseconds(), answered.Milliseconds(), time.Since(ending).Milliseconds())
	return nil
}

// transactions returns the time of the first commit's response.
func transactions(ctx context.Context, brokers []string) (time.Time, error) {
	var committed time.Time
	producer, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.TransactionalID("test"),
		kgo.DefaultProduceTopic(topic), kgo.AllowAutoTopicCreation())
	if err != nil {
		return committed, err
	}
	defer producer.Close()
	for _, one := range []struct {
		value string
		end   kgo.TransactionEndTry
	}{{"kept", kgo.TryCommit}, {"aborted", kgo.TryAbort}, {"last", kgo.TryCommit}} {
		if err := producer.BeginTransaction(); err != nil {
			return committed, err
		}
		if err := producer.ProduceSync(ctx, kgo.StringRecord(one.value)).FirstErr(); err != nil {
			return committed, err
		}
		if err := producer.EndTransaction(ctx, one.end); err != nil {
			return committed, err
		}
		if committed.IsZero() {
			committed = time.Now()
		}
	}
	read, err := read(ctx, brokers)
	if err == nil && !slices.Equal(read, []string{"kept", "last"}) {
		err = fmt.Errorf("read_committed shows %q", read)
	}
	return committed, err
}

// read takes records until the last one that was committed has come.
func read(ctx context.Context, brokers []string) ([]string, error) {
	consumer, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	var values []string
	for !slices.Contains(values, "last") {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return values, err
		}
		fetches.EachRecord(func(record *kgo.Record) { values = append(values, string(record.Value)) })
	}
	return values, nil
}
