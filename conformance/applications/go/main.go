// Copies orders to receipts with franz-go. The argument is `right` or `wrong`, and a second one selects Sarama.
package main

import (
	"context"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const group, transactionalID = "receipts", "receipts-1"

var ctx = context.Background()

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func records() int {
	count, err := strconv.Atoi(os.Getenv("RECORDS"))
	check(err)
	return count
}

func write(client *kgo.Client, order *kgo.Record) {
	check(client.ProduceSync(ctx, &kgo.Record{Topic: "receipts", Key: order.Key, Value: order.Value}).FirstErr())
}

// A session rewinds by itself.
func right(session *kgo.GroupTransactSession) {
	for {
		batch := session.PollRecords(ctx, 10)
		check(session.Begin())
		batch.EachRecord(func(order *kgo.Record) { write(session.Client(), order) })
		_, err := session.End(ctx, kgo.TryCommit)
		check(err)
	}
}

// This loop ends its transactions without the session, and forgets the rewind.
func wrong(client *kgo.Client) {
	for unread := records(); unread > 0; {
		for _, order := range client.PollFetches(ctx).Records() {
			unread--
			check(client.BeginTransaction())
			write(client, order)
			check(client.EndTransaction(ctx, sendOffset(client, order) == nil))
		}
	}
}

func sendOffset(client *kgo.Client, order *kgo.Record) error {
	id, epoch, err := client.ProducerID(ctx)
	check(err)
	add := kmsg.AddOffsetsToTxnRequest{TransactionalID: transactionalID, ProducerID: id, ProducerEpoch: epoch, Group: group}
	added, err := add.RequestWith(ctx, client)
	check(err)
	check(kerr.ErrorForCode(added.ErrorCode))
	lookup := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &order.Topic}}}
	metadata, err := lookup.RequestWith(ctx, client)
	check(err)
	send := kmsg.TxnOffsetCommitRequest{TransactionalID: transactionalID, ProducerID: id, ProducerEpoch: epoch, Group: group}
	send.MemberID, send.Generation = client.GroupMetadata()
	offsets := []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: order.Partition, Offset: order.Offset + 1, LeaderEpoch: -1}}
	send.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: order.Topic, TopicID: metadata.Topics[0].TopicID, Partitions: offsets}}
	sent, err := send.RequestWith(ctx, client)
	check(err)
	return kerr.ErrorForCode(sent.Topics[0].Partitions[0].ErrorCode)
}

func main() {
	if len(os.Args) > 2 {
		runSarama(os.Args[1] == "right")
	}
	session, err := kgo.NewGroupTransactSession(
		kgo.SeedBrokers(os.Getenv("ONCELOG_CLIENT_BOOTSTRAP")), kgo.TransactionalID(transactionalID), kgo.ConsumerGroup(group),
		kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(200*time.Millisecond),
	)
	check(err)
	if os.Args[1] == "right" {
		right(session)
	} else {
		wrong(session.Client())
	}
}
