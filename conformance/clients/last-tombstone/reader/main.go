// Prints the offsets that kafka-go delivers from the start of a partition within five seconds.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/segmentio/kafka-go"
)

func main() {
	brokers := strings.Split(os.Args[1], ",")
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: brokers, Topic: os.Args[2], MaxWait: 200 * time.Millisecond})
	limited, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	for range 1000 {
		message, err := reader.ReadMessage(limited)
		if errors.Is(err, context.DeadlineExceeded) {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		fmt.Println(message.Offset)
	}
}
