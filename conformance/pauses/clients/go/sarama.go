package main

import (
	"context"
	"log"
	"os"
	"strconv"
	"sync"

	"github.com/IBM/sarama"
)

func runSarama() {
	if hasLogs {
		sarama.Logger = log.New(os.Stderr, "", log.Lmicroseconds)
	}
	go supervise("loop", saramaLoop)
	go supervise("reader", saramaRead)
	producer := must(sarama.NewAsyncProducer(bootstrap, saramaConfig("feeder")))
	go func() {
		for message := range producer.Successes() {
			report("acknowledged", message.Value)
		}
	}()
	go func() {
		for err := range producer.Errors() {
			report("error feeder", err)
		}
	}()
	feed(func(partition int32, number int) {
		value := sarama.StringEncoder(strconv.Itoa(number))
		producer.Input() <- &sarama.ProducerMessage{Topic: input, Partition: partition, Value: value}
	})
}

// saramaConfig has what exactly-once processing demands, and otherwise the defaults.
func saramaConfig(role string) *sarama.Config {
	config := sarama.NewConfig()
	config.ClientID = name + "-" + role
	config.Net.MaxOpenRequests = 1
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = role == "reader"
	if hasListedSettings {
		// With the default of 3, a record fails if no broker is back within a second.
		config.Metadata.Retry.Max = 40
	}
	return config
}

// member passes the records of each partition to `handle`, in batches.
type member struct {
	role   string
	handle func(sarama.ConsumerGroupSession, []*sarama.ConsumerMessage) error
	fail   context.CancelCauseFunc
	// Each partition has a goroutine, and a producer can have only one transaction.
	turn sync.Mutex
}

func (m *member) Setup(sarama.ConsumerGroupSession) error {
	report("assigned", m.role)
	return nil
}

func (m *member) Cleanup(sarama.ConsumerGroupSession) error {
	return nil
}

func (m *member) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for first := range claim.Messages() {
		m.turn.Lock()
		batch := []*sarama.ConsumerMessage{first}
		for range len(claim.Messages()) {
			batch = append(batch, <-claim.Messages())
		}
		if session.Context().Err() == nil {
			if err := m.handle(session, batch); err != nil {
				m.fail(err)
			}
		}
		m.turn.Unlock()
	}
	return nil
}

// consume joins the group again whenever a session ends, and returns the first error of `handle`.
func (m *member) consume(topic string) error {
	group, err := sarama.NewConsumerGroup(bootstrap, name+"-"+m.role, saramaConfig(m.role))
	if err != nil {
		return err
	}
	defer group.Close()
	ctx, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	m.fail = fail
	for ctx.Err() == nil {
		if err := group.Consume(ctx, []string{topic}, m); err != nil {
			report("error", m.role, err)
		}
	}
	return context.Cause(ctx)
}

// saramaLoop aborts nothing itself. After a failure, the next producer ends the transaction.
func saramaLoop() error {
	config := saramaConfig("transactions")
	config.Producer.Transaction.ID = name
	producer, err := sarama.NewSyncProducer(bootstrap, config)
	if err != nil {
		return err
	}
	defer producer.Close()
	copyBatch := func(session sarama.ConsumerGroupSession, batch []*sarama.ConsumerMessage) error {
		var results []*sarama.ProducerMessage
		for _, record := range batch {
			value := sarama.ByteEncoder(record.Value)
			results = append(results, &sarama.ProducerMessage{Topic: output, Partition: record.Partition, Value: value})
		}
		if err := producer.BeginTxn(); err != nil {
			return err
		}
		if err := producer.SendMessages(results); err != nil {
			return err
		}
		group := sarama.NewConsumerGroupMetadataFromSession(session, name+"-loop", nil)
		if err := producer.AddMessageToTxnWithGroupMetadata(batch[len(batch)-1], group, nil); err != nil {
			return err
		}
		return producer.CommitTxn()
	}
	return (&member{role: "loop", handle: copyBatch}).consume(input)
}

func saramaRead() error {
	reportBatch := func(session sarama.ConsumerGroupSession, batch []*sarama.ConsumerMessage) error {
		for _, record := range batch {
			report("result", string(record.Value), record.Offset)
			session.MarkMessage(record, "")
		}
		return nil
	}
	return (&member{role: "reader", handle: reportBatch}).consume(output)
}
