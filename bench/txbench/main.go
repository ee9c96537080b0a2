// Command txbench puts a load on any Kafka-protocol broker, and prints what it has measured as one line of JSON.
// Any error of a request ends it, so that no figure counts failed work.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const usage = `usage: txbench -b HOST:PORT [FLAG...] MODE

  tx       producers commit one transaction after another
  light    the same from prepared frames, which costs the client little
  etl      members of a group copy a topic exactly once
  visible  one transaction at a time, from its commit until a consumer has it
  produce  idempotent producers write as fast as they can; with -readers 1, a consumer then reads it all
  steady   transactions at a fixed rate, from the time at which one is due until the consumers have it
  flow     plain records at a fixed rate until the standard input ends, as the neighbor of another load
  train    the fixed work for profile-guided optimization, which measures nothing
  create   creates -topic for another client
  delete   deletes the topics that the other modes create for -topic
`

// The endings of the topics that some modes create beside -topic.
const (
	copiesSuffix   = "-copies"
	neighborSuffix = "-neighbor"
)

var (
	bootstrap  = flag.String("b", "", "the broker's address")
	authority  = flag.String("ca", "", "connects with TLS, and trusts the certificate in this file")
	topic      = flag.String("topic", "bench", "the topic, which must be new unless the mode is tx")
	partitions = flag.Int("partitions", 6, "partitions of the topic")
	producers  = flag.Int("producers", 1, "producers, each with its own client")
	readers    = flag.Int("readers", 0, "tx, light, steady: read_committed consumers, each of the whole topic")
	records    = flag.Int("records", 10, "records of a transaction")
	aborts     = flag.Int("aborts", 0, "tx: the percentage of transactions that abort, evenly spread")
	span       = flag.Int("span", 2, "partitions of a transaction")
	size       = flag.Int("size", 1024, "bytes of a record's value")
	rate       = flag.Float64("rate", 100, "steady: transactions a second of all producers; flow: MB a second")
	limit      = flag.Float64("limit", 0, "tx, light: the most transactions a second; it says on stderr when it begins to measure")
	expire     = flag.Bool("expire", false, "flow: deletes the written records every second")
	segment    = flag.String("segment", "", "segment.bytes of the topic (default: the broker's)")
	warm       = flag.Int("warm", 0, "seconds of the same load before the measured time")
	seconds    = flag.Int("seconds", 10, "the measured time")
	pid        = flag.Int("pid", 0, "the broker's process, for its CPU time")
	device     = flag.String("device", "", "the file in /sys with the counters of the broker's block device")

	ctx = context.Background()
)

func main() {
	log.SetFlags(0)
	flag.Usage = func() {
		log.Print(usage, "\n")
		flag.PrintDefaults()
	}
	flag.Parse()
	modes := map[string]func() figures{
		"tx": tx, "light": light, "etl": etl, "visible": visible, "produce": produce,
		"steady": steady, "flow": flow, "train": train, "create": create, "delete": deleteTopics,
	}
	run := modes[flag.Arg(0)]
	if run == nil || flag.NArg() != 1 || *bootstrap == "" {
		flag.Usage()
		os.Exit(2)
	}
	if measured := run(); measured != nil {
		check(json.NewEncoder(os.Stdout).Encode(measured))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func checkRecord(_ *kgo.Record, err error) {
	check(err)
}

// commonOptions are those of every client.
var commonOptions = []kgo.Opt{
	kgo.RecordPartitioner(kgo.ManualPartitioner()),
	kgo.ProducerBatchCompression(kgo.NoCompression()),
	kgo.ProducerLinger(0),
	kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	kgo.TransactionTimeout(time.Minute),
	// Kafka opens the partitions of a new topic after it has answered CreateTopics.
	kgo.MetadataMinAge(200 * time.Millisecond),
	kgo.UnknownTopicRetries(-1),
}

func options(more ...kgo.Opt) []kgo.Opt {
	all := append([]kgo.Opt{kgo.SeedBrokers(*bootstrap), kgo.Dialer(dial)}, commonOptions...)
	return append(all, more...)
}

func dial(limited context.Context, network string, address string) (net.Conn, error) {
	plain := &net.Dialer{Timeout: 10 * time.Second}
	if *authority == "" {
		return plain.DialContext(limited, network, address)
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(must(os.ReadFile(*authority)))
	secured := tls.Dialer{NetDialer: plain, Config: &tls.Config{RootCAs: trusted}}
	return secured.DialContext(limited, network, address)
}

func newClient(more ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(options(more...)...))
}

func transactionalID(topic string, number int) kgo.Opt {
	return kgo.TransactionalID(fmt.Sprint(topic, "-", number))
}

func createTopic(name string, partitions int) {
	admin := kadm.NewClient(newClient())
	defer admin.Close()
	admin.SetTimeoutMillis(600_000)
	configs := map[string]*string{}
	if *segment != "" {
		configs["segment.bytes"] = segment
	}
	_, err := admin.CreateTopic(ctx, int32(partitions), -1, configs, name)
	if !errors.Is(err, kerr.TopicAlreadyExists) {
		check(err)
	}
}

func create() figures {
	createTopic(*topic, *partitions)
	return nil
}

func deleteTopics() figures {
	admin := kadm.NewClient(newClient())
	defer admin.Close()
	for _, response := range must(admin.DeleteTopics(ctx, *topic, *topic+copiesSuffix, *topic+neighborSuffix)) {
		if !errors.Is(response.Err, kerr.UnknownTopicOrPartition) {
			check(response.Err)
		}
	}
	return nil
}

// poll waits for records, and fails if none comes for a minute.
func poll(client *kgo.Client) kgo.Fetches {
	limited, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	fetches := client.PollFetches(limited)
	if err := fetches.Err(); err != nil {
		log.Fatal("a consumer misses records: ", err)
	}
	return fetches
}

// start runs work on count goroutines, each with its own number.
func start(count int, work func(number int)) *sync.WaitGroup {
	var group sync.WaitGroup
	for number := range count {
		group.Go(func() { work(number) })
	}
	return &group
}

// payload returns an incompressible value, which is the same in every run.
func payload() []byte {
	value := make([]byte, *size)
	must(rand.NewChaCha8([32]byte{}).Read(value))
	return value
}
