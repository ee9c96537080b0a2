// franz-go's side of the commands in drivers.py.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

type driver struct {
	producers map[string]*kgo.Client
	lock      sync.Mutex
	seen      map[string][]string
}

func connect(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(options, kgo.SeedBrokers(os.Getenv("BOOTSTRAP")))...)
}

func (d *driver) create(name string, options ...kgo.Opt) (err error) {
	if old := d.producers[name]; old != nil {
		old.Close()
	}
	d.producers[name], err = connect(options...)
	return err
}

func (d *driver) consume(group string, consumer *kgo.Client) {
	for {
		records := consumer.PollFetches(context.Background()).Records()
		// A member that was removed cannot commit, and joins again by itself.
		_ = consumer.CommitRecords(context.Background(), records...)
		d.lock.Lock()
		for _, record := range records {
			d.seen[group] = append(d.seen[group], string(record.Value))
		}
		d.lock.Unlock()
	}
}

func (d *driver) run(verb, name string, rest []string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	switch verb {
	case "producer":
		if err := d.create(name, kgo.TransactionalID(name), kgo.TransactionTimeout(10*time.Minute)); err != nil {
			return "", err
		}
		_, _, err := d.producers[name].ProducerID(ctx)
		return "", err
	case "idempotent":
		return "", d.create(name)
	case "begin":
		return "", d.producers[name].BeginTransaction()
	case "send":
		return "", d.producers[name].ProduceSync(ctx, &kgo.Record{Topic: rest[0], Value: []byte(rest[1])}).FirstErr()
	case "commit":
		return "", d.producers[name].EndTransaction(ctx, kgo.TryCommit)
	case "abort":
		return "", d.producers[name].EndTransaction(ctx, kgo.TryAbort)
	case "consumer":
		consumer, err := connect(kgo.ConsumerGroup(name), kgo.ConsumeTopics(rest[1]), kgo.DisableAutoCommit())
		if err == nil {
			go d.consume(name, consumer)
		}
		return "", err
	case "seen":
		d.lock.Lock()
		defer d.lock.Unlock()
		return strings.Join(d.seen[name], " "), nil
	}
	return "", fmt.Errorf("%s is no command", verb)
}

func main() {
	d := &driver{producers: map[string]*kgo.Client{}, seen: map[string][]string{}}
	for commands := bufio.NewScanner(os.Stdin); commands.Scan(); {
		words := strings.Fields(commands.Text())
		answer, err := d.run(words[0], words[1], words[2:])
		var code *kerr.Error
		switch {
		case err == nil:
			fmt.Println("ok", answer)
		case errors.As(err, &code):
			fmt.Println("error", code.Message, err)
		default:
			fmt.Println("error other", err)
		}
	}
}
