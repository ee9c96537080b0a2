// A franz-go consumer that prints what it gets.
// The arguments are the broker, the topic and, optionally, a group.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	options := []kgo.Opt{kgo.SeedBrokers(os.Args[1]), kgo.ConsumeTopics(os.Args[2]),
		kgo.FetchMaxWait(200 * time.Millisecond), kgo.MetadataMinAge(200 * time.Millisecond)}
	if len(os.Args) > 3 {
		options = append(options, kgo.ConsumerGroup(os.Args[3]), kgo.DisableAutoCommit())
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		panic(err)
	}
	for {
		fetches := client.PollFetches(context.Background())
		fetches.EachError(func(_ string, _ int32, err error) { fmt.Println("error", err) })
		fetches.EachRecord(func(record *kgo.Record) { fmt.Println("record", string(record.Value)) })
	}
}
