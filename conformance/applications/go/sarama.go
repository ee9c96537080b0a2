package main

import (
	"context"
	"os"
	"sync"

	"github.com/IBM/sarama"
)

// saramaCopier cannot seek. With `rewinds`, it ends its session after an abort, as the probe advises.
type saramaCopier struct {
	producer   sarama.SyncProducer
	rewinds    bool
	unread     int
	endSession context.CancelFunc
	// Each partition has a goroutine, and a producer can have only one transaction.
	turn sync.Mutex
}

func (*saramaCopier) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*saramaCopier) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (c *saramaCopier) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for order := range claim.Messages() {
		c.turn.Lock()
		if session.Context().Err() == nil {
			c.copy(order)
		}
		c.turn.Unlock()
	}
	return nil
}

func (c *saramaCopier) copy(order *sarama.ConsumerMessage) {
	check(c.producer.BeginTxn())
	key, value := sarama.ByteEncoder(order.Key), sarama.ByteEncoder(order.Value)
	_, _, err := c.producer.SendMessage(&sarama.ProducerMessage{Topic: "receipts", Key: key, Value: value})
	check(err)
	check(c.producer.AddMessageToTxn(order, group, nil))
	if c.producer.CommitTxn() != nil {
		check(c.producer.AbortTxn())
		if c.rewinds {
			c.endSession()
		}
	}
	if c.unread--; c.unread == 0 && !c.rewinds {
		os.Exit(0)
	}
}

func runSarama(rewinds bool) {
	brokers := []string{os.Getenv("ONCELOG_CLIENT_BOOTSTRAP")}
	config := sarama.NewConfig()
	config.Net.MaxOpenRequests = 1
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Transaction.ID = transactionalID
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	producer, err := sarama.NewSyncProducer(brokers, config)
	check(err)
	consumers, err := sarama.NewConsumerGroup(brokers, group, config)
	check(err)
	copier := &saramaCopier{producer: producer, rewinds: rewinds, unread: records()}
	for {
		session, end := context.WithCancel(ctx)
		copier.endSession = end
		check(consumers.Consume(session, []string{"orders"}, copier))
		end()
	}
}
