package main

import "github.com/IBM/sarama"

type saramaProducer struct {
	name     string
	producer sarama.SyncProducer
}

func (p *saramaProducer) init(name string, isImpatient bool) (err error) {
	config := sarama.NewConfig()
	config.ClientID = name
	config.Net.MaxOpenRequests = 1
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.Transaction.ID = name
	if isImpatient {
		config.Producer.Transaction.Retry.Max = 5
	}
	p.name = name
	p.producer, err = sarama.NewSyncProducer(bootstrap, config)
	return err
}

// A SyncProducer always waits.
func (p *saramaProducer) send(partition int32, value string, _ bool) error {
	message := &sarama.ProducerMessage{Topic: "out", Partition: partition, Value: sarama.StringEncoder(value)}
	_, _, err := p.producer.SendMessage(message)
	return err
}

func (p *saramaProducer) offsets(partitions []int32, offset int64) error {
	var offsets []*sarama.PartitionOffsetMetadata
	for _, partition := range partitions {
		offsets = append(offsets, &sarama.PartitionOffsetMetadata{Partition: partition, Offset: offset, LeaderEpoch: -1})
	}
	return p.producer.AddOffsetsToTxn(map[string][]*sarama.PartitionOffsetMetadata{"in": offsets}, p.name)
}

func (p *saramaProducer) begin() error  { return p.producer.BeginTxn() }
func (p *saramaProducer) commit() error { return p.producer.CommitTxn() }
func (p *saramaProducer) abort() error  { return p.producer.AbortTxn() }
func (p *saramaProducer) close() error  { return p.producer.Close() }
