// Prints a topic's records. The arguments are the client, the broker, the topic, the group and the rack, which may be empty.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"runtime/debug"
	"strings"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

var client, broker, topic, group, rack = os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5]

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// A marker's value is binary, and so is printed with escapes.
func show(offset int64, value []byte) {
	quoted := fmt.Sprintf("%q", value)
	fmt.Printf("Offset:%d\t%s\n", offset, quoted[1:len(quoted)-1])
}

func withFranz() {
	consumer := must(kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group), kgo.Rack(rack)))
	for {
		fetches := consumer.PollFetches(context.Background())
		fetches.EachError(func(_ string, _ int32, err error) { log.Fatal(err) })
		fetches.EachRecord(func(record *kgo.Record) { show(record.Offset, record.Value) })
	}
}

type handler struct{}

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		show(message.Offset, message.Value)
		session.MarkMessage(message, "")
	}
	return nil
}

func withSarama() {
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.RackID = rack
	consumer := must(sarama.NewConsumerGroup([]string{broker}, group, config))
	for {
		if err := consumer.Consume(context.Background(), []string{topic}, handler{}); err != nil {
			log.Fatal(err)
		}
	}
}

func withKafkaGo() {
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{broker}, Topic: topic, GroupID: group})
	for {
		message := must(reader.ReadMessage(context.Background()))
		show(message.Offset, message.Value)
	}
}

func main() {
	build, _ := debug.ReadBuildInfo()
	for _, module := range build.Deps {
		if strings.HasSuffix(module.Path, "/"+client) {
			fmt.Println("version", client, strings.TrimPrefix(module.Version, "v"))
		}
	}
	map[string]func(){"franz-go": withFranz, "sarama": withSarama, "kafka-go": withKafkaGo}[client]()
}
