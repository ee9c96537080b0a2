package main

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// In franz-go 1.20, a session that has joined no group never ends a transaction with offsets. So this producer sends the
// session's two requests itself. The library chooses their connection and repeats them in the same way.
type oldFranzProducer struct {
	franzProducer
}

func (p *oldFranzProducer) commit() error {
	ctx, client := context.Background(), p.session.Client()
	if err := client.Flush(ctx); err != nil {
		return err
	}
	if len(p.pending) > 0 {
		if err := p.sendOffsets(ctx, client); err != nil {
			return err
		}
	}
	return client.EndTransaction(ctx, kgo.TryCommit)
}

func (p *oldFranzProducer) sendOffsets(ctx context.Context, client *kgo.Client) error {
	name := client.OptValue(kgo.ConsumerGroup).(string)
	id, epoch, err := client.ProducerID(ctx)
	if err != nil {
		return err
	}
	add := kmsg.NewPtrAddOffsetsToTxnRequest()
	add.TransactionalID, add.Group, add.ProducerID, add.ProducerEpoch = name, name, id, epoch
	added, err := add.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(added.ErrorCode); err != nil {
		return err
	}
	commit := kmsg.NewPtrTxnOffsetCommitRequest()
	commit.TransactionalID, commit.Group, commit.ProducerID, commit.ProducerEpoch = name, name, id, epoch
	commit.Topics = p.pending
	committed, err := commit.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(committed.Topics[0].Partitions[0].ErrorCode)
}
