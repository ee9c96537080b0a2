package main

import (
	"context"
	"errors"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func runFranz() {
	go supervise("loop", franzLoop)
	go franzRead()
	client := must(kgo.NewClient(franzOptions("feeder")...))
	feed(func(partition int32, number int) {
		record := &kgo.Record{Topic: input, Partition: partition, Value: []byte(strconv.Itoa(number))}
		client.Produce(context.Background(), record, func(_ *kgo.Record, err error) {
			if err != nil {
				report("error feeder", err)
			} else {
				report("acknowledged", number)
			}
		})
	})
}

// dialPatiently is a listed setting. Without it, franz-go gives up when its only broker refuses a connection.
func dialPatiently(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for {
		connection, err := new(net.Dialer).DialContext(ctx, network, address)
		if !errors.Is(err, syscall.ECONNREFUSED) {
			return connection, err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func franzOptions(role string) []kgo.Opt {
	level := kgo.LogLevelWarn
	if hasLogs {
		level = kgo.LogLevelDebug
	}
	options := []kgo.Opt{
		kgo.SeedBrokers(bootstrap...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, level, func() string { return now() + " " + role + " " })),
	}
	if hasListedSettings {
		// The relay passes a reset on as a plain close, which franz-go takes for a wrong security protocol.
		options = append(options, kgo.Dialer(dialPatiently), kgo.AlwaysRetryEOF())
	}
	return options
}

func franzMemberOptions(role, topic string) []kgo.Opt {
	options := append(franzOptions(role),
		kgo.ConsumerGroup(name+"-"+role),
		kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { report("assigned", role) }),
	)
	if strings.HasSuffix(name, "-consumer") {
		options = append(options, kgo.ServerSideBalancer())
	}
	return options
}

func franzLoop() error {
	ctx := context.Background()
	session := must(kgo.NewGroupTransactSession(append(franzMemberOptions("loop", input), kgo.TransactionalID(name))...))
	defer session.Close()
	// This ends the transaction of a predecessor, for whose offsets the consumer would wait.
	if _, _, err := session.Client().ProducerID(ctx); err != nil {
		return err
	}
	for {
		fetches := session.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { report("error loop", err) })
		if fetches.NumRecords() == 0 {
			continue
		}
		if err := session.Begin(); err != nil {
			return err
		}
		sent := kgo.AbortingFirstErrPromise(session.Client())
		fetches.EachRecord(func(record *kgo.Record) {
			session.Produce(ctx, &kgo.Record{Topic: output, Partition: record.Partition, Value: record.Value}, sent.Promise())
		})
		if sent.Err() != nil {
			report("error loop", sent.Err())
		}
		isCommitted, err := session.End(ctx, sent.Err() == nil)
		if err != nil {
			return err
		}
		if !isCommitted {
			report("abort")
		}
	}
}

func franzRead() {
	client := must(kgo.NewClient(franzMemberOptions("reader", output)...))
	for {
		fetches := client.PollFetches(context.Background())
		fetches.EachError(func(_ string, _ int32, err error) { report("error reader", err) })
		fetches.EachRecord(func(record *kgo.Record) { report("result", string(record.Value), record.Offset) })
	}
}
