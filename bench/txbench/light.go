package main

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Positions in a frame and in a record batch.
const (
	correlationAt = 8
	checksumAt    = 17
	checkedFrom   = 21
	sequenceAt    = 53
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// light runs the transactions of tx from prepared frames, so that the client leaves most of the machine to the broker.
func light() figures {
	createTopic(*topic, *partitions)
	touchEveryPartition()
	return saturate(func(number int) transaction { return newLightProducer(number).transact })
}

// lightProducer writes to the same partitions in each transaction. The broker must be the only one of its cluster.
type lightProducer struct {
	connection net.Conn
	reader     *bufio.Reader
	response   []byte
	requests   uint32
	add        []byte
	produce    []byte
	end        []byte
	// The batches within the frame of the Produce.
	batches  [][]byte
	sequence uint32
}

func newLightProducer(number int) *lightProducer {
	id := fmt.Sprint(*topic, "-", number)
	client := newClient(kgo.TransactionalID(id))
	defer client.Close()
	producerID, epoch, err := client.ProducerID(ctx)
	check(err)

	batch := encodeBatch(producerID, epoch)
	added := kmsg.AddPartitionsToTxnRequestTopic{Topic: *topic}
	produced := kmsg.ProduceRequestTopic{Topic: *topic}
	for index := range *span {
		partition := int32((number + index) % *partitions)
		added.Partitions = append(added.Partitions, partition)
		produced.Partitions = append(produced.Partitions, kmsg.ProduceRequestTopicPartition{Partition: partition, Records: batch})
	}
	connection := must(dial(ctx, "tcp", *bootstrap))
	check(connection.SetDeadline(windowAfter(time.Now()).end.Add(5 * time.Minute)))
	frame := func(request kmsg.Request) []byte { return kmsg.NewRequestFormatter().AppendRequest(nil, request, 0) }
	producer := &lightProducer{
		connection: connection,
		reader:     bufio.NewReader(connection),
		add: frame(&kmsg.AddPartitionsToTxnRequest{
			Version: 2, TransactionalID: id, ProducerID: producerID, ProducerEpoch: epoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{added},
		}),
		produce: frame(&kmsg.ProduceRequest{
			Version: 8, TransactionID: &id, Acks: -1, TimeoutMillis: 30_000,
			Topics: []kmsg.ProduceRequestTopic{produced},
		}),
		end: frame(&kmsg.EndTxnRequest{Version: 2, TransactionalID: id, ProducerID: producerID, ProducerEpoch: epoch, Commit: true}),
	}
	// In this version the frame ends with the partitions, each with its index, a length and its batch.
	for index := range *span {
		end := len(producer.produce) - index*(8+len(batch))
		producer.batches = append(producer.batches, producer.produce[end-len(batch):end])
	}
	return producer
}

// encodeBatch returns one partition's records of a transaction, without a sequence and a checksum.
func encodeBatch(producerID int64, epoch int16) []byte {
	const transactional = 0x10
	count := int32(*records / *span)
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{
		Magic: 2, Attributes: transactional, PartitionLeaderEpoch: -1, FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: producerID, ProducerEpoch: epoch, NumRecords: count, LastOffsetDelta: count - 1,
	}
	for index := range count {
		record := kmsg.Record{OffsetDelta: index, Value: payload()}
		// The length leaves out its own encoding, which is one byte for 0.
		record.Length = int32(len(record.AppendTo(nil)) - 1)
		batch.Records = record.AppendTo(batch.Records)
	}
	// The length leaves out the base offset and itself.
	batch.Length = int32(len(batch.AppendTo(nil)) - 12)
	return batch.AppendTo(nil)
}

func (p *lightProducer) transact(int) time.Time {
	// Kafka answers EndTxn before it has written the markers. The pause is that of its Java client.
	err := p.addPartitions()
	for ; errors.Is(err, kerr.ConcurrentTransactions); err = p.addPartitions() {
		time.Sleep(20 * time.Millisecond)
	}
	check(err)

	for _, batch := range p.batches {
		binary.BigEndian.PutUint32(batch[sequenceAt:], p.sequence)
		binary.BigEndian.PutUint32(batch[checksumAt:], crc32.Checksum(batch[checkedFrom:], castagnoli))
	}
	p.sequence += uint32(*records / *span)
	produced := kmsg.ProduceResponse{Version: 8}
	p.call(p.produce, &produced)
	for _, partition := range eachOfSpan(produced.Topics[0].Partitions) {
		check(kerr.ErrorForCode(partition.ErrorCode))
	}

	flushed := time.Now()
	ended := kmsg.EndTxnResponse{Version: 2}
	p.call(p.end, &ended)
	check(kerr.ErrorForCode(ended.ErrorCode))
	return flushed
}

func (p *lightProducer) addPartitions() error {
	added := kmsg.AddPartitionsToTxnResponse{Version: 2}
	p.call(p.add, &added)
	for _, partition := range eachOfSpan(added.Topics[0].Partitions) {
		if partition.ErrorCode != 0 {
			return kerr.ErrorForCode(partition.ErrorCode)
		}
	}
	return nil
}

// eachOfSpan fails unless a response has a result for each partition of the transaction.
func eachOfSpan[T any](results []T) []T {
	if len(results) != *span {
		log.Fatalf("a response has %d partitions instead of %d", len(results), *span)
	}
	return results
}

func (p *lightProducer) call(frame []byte, response kmsg.Response) {
	p.requests++
	binary.BigEndian.PutUint32(frame[correlationAt:], p.requests)
	must(p.connection.Write(frame))
	length := 4 + int(binary.BigEndian.Uint32(must(p.reader.Peek(4))))
	p.response = slices.Grow(p.response[:0], length)[:length]
	must(io.ReadFull(p.reader, p.response))
	if binary.BigEndian.Uint32(p.response[4:]) != p.requests {
		log.Fatal("a response belongs to another request")
	}
	check(response.ReadFrom(p.response[8:]))
}
