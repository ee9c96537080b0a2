// The drivers for franz-go and Sarama. The first argument names the library. The suite's README describes the orders.
package main

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
)

// Both libraries keep a transaction's offsets until its commit.
type producer interface {
	init(name string, isImpatient bool) error
	begin() error
	send(partition int32, value string, isHasty bool) error
	offsets(partitions []int32, offset int64) error
	commit() error
	abort() error
	close() error
}

var (
	bootstrap = strings.Split(os.Args[2], ",")
	producers sync.Map
)

func number(word string) int32 {
	value, err := strconv.Atoi(word)
	if err != nil {
		panic(err)
	}
	return int32(value)
}

func obey(name, order string, words []string) error {
	if order == "init" {
		var fresh producer = &franzProducer{}
		if strings.HasSuffix(os.Args[1], "sarama") {
			fresh = &saramaProducer{}
		} else if os.Args[1] == "old-franz-go" {
			fresh = &oldFranzProducer{}
		}
		if err := fresh.init(name, words[0] == "impatient"); err != nil {
			return err
		}
		producers.Store(name, fresh)
		return nil
	}
	stored, isKnown := producers.Load(name)
	if !isKnown {
		return fmt.Errorf("%s has no producer", name)
	}
	p := stored.(producer)
	switch order {
	case "begin":
		return p.begin()
	case "send":
		return p.send(number(words[0]), words[1], len(words) > 2)
	case "offsets":
		return p.offsets([]int32{0, number(words[0])}, int64(number(words[1])))
	case "commit":
		return p.commit()
	case "abort":
		return p.abort()
	case "close":
		producers.Delete(name)
		return p.close()
	}
	panic(order)
}

func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		go func() {
			if err := obey(words[0], words[1], words[2:]); err != nil {
				fmt.Println(words[0], "error", strings.ReplaceAll(err.Error(), "\n", " "))
			} else {
				fmt.Println(words[0], "ok")
			}
		}()
	}
}
