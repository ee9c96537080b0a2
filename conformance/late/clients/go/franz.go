package main

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type franzProducer struct {
	session *kgo.GroupTransactSession
	pending []kmsg.TxnOffsetCommitRequestTopic
}

func (p *franzProducer) init(name string, isImpatient bool) (err error) {
	options := []kgo.Opt{
		kgo.SeedBrokers(bootstrap...),
		kgo.ClientID(name),
		kgo.TransactionalID(name),
		kgo.ConsumerGroup(name),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
	}
	if isImpatient {
		backoff := func(int) time.Duration { return 100 * time.Millisecond }
		options = append(options, kgo.RequestRetries(5), kgo.RetryBackoffFn(backoff))
	}
	if p.session, err = kgo.NewGroupTransactSession(options...); err != nil {
		return err
	}
	if _, _, err = p.session.Client().ProducerID(context.Background()); err != nil {
		p.session.Close()
	}
	return err
}

func (p *franzProducer) begin() error {
	p.pending = nil
	return p.session.Begin()
}

func (p *franzProducer) send(partition int32, value string, isHasty bool) error {
	record := &kgo.Record{Topic: "out", Partition: partition, Value: []byte(value)}
	if isHasty {
		p.session.Produce(context.Background(), record, nil)
		return nil
	}
	return p.session.ProduceSync(context.Background(), record).FirstErr()
}

func (p *franzProducer) offsets(partitions []int32, offset int64) error {
	topic := kmsg.NewTxnOffsetCommitRequestTopic()
	topic.Topic = "in"
	for _, index := range partitions {
		partition := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		partition.Partition = index
		partition.Offset = offset
		topic.Partitions = append(topic.Partitions, partition)
	}
	p.pending = append(p.pending, topic)
	return nil
}

func (p *franzProducer) commit() error {
	// The session has consumed nothing, so it has no offsets of its own.
	ctx := kgo.PreTxnCommitFnContext(context.Background(), func(request *kmsg.TxnOffsetCommitRequest) error {
		request.Topics = p.pending
		return nil
	})
	isCommitted, err := p.session.End(ctx, kgo.TryCommit)
	if err == nil && !isCommitted {
		return errors.New("the session has aborted instead")
	}
	return err
}

func (p *franzProducer) abort() error {
	_, err := p.session.End(context.Background(), kgo.TryAbort)
	return err
}

func (p *franzProducer) close() error {
	p.session.Close()
	return nil
}
