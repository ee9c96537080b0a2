// Prints the committed values of a topic's three partitions. The arguments are the client, the brokers, the topic and the rack.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func withFranz(brokers []string, topic, rack string) {
	start := kgo.NewOffset().At(0)
	client := must(kgo.NewClient(
		kgo.SeedBrokers(brokers...),
		kgo.Rack(rack),
		kgo.RecheckPreferredReplicaInterval(20*time.Second),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: start, 1: start, 2: start}}),
	))
	for {
		fetches := client.PollFetches(context.Background())
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		fetches.EachRecord(func(record *kgo.Record) { fmt.Println("read", string(record.Value)) })
	}
}

func withSarama(brokers []string, topic, rack string) {
	config := sarama.NewConfig()
	config.Version, config.RackID, config.Consumer.IsolationLevel = sarama.V3_6_0_0, rack, sarama.ReadCommitted
	consumer := must(sarama.NewConsumer(brokers, config))
	for index := range int32(3) {
		partition := must(consumer.ConsumePartition(topic, index, 0))
		go func() {
			for message := range partition.Messages() {
				fmt.Println("read", string(message.Value))
			}
			log.Fatal("a partition has ended")
		}()
	}
	select {}
}

func main() {
	read := map[string]func([]string, string, string){"franz-go": withFranz, "sarama": withSarama}[os.Args[1]]
	read(strings.Split(os.Args[2], ","), os.Args[3], os.Args[4])
}
