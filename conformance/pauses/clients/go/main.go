// The pipelines with franz-go and Sarama. The suite's README describes their arguments and their report.
package main

import (
	"fmt"
	"os"
	"strings"
	"time"
)

const (
	partitions   = 3
	rounds       = 9000
	roundPause   = 100 * time.Millisecond
	restartPause = 500 * time.Millisecond
)

var (
	bootstrap         = strings.Split(os.Args[1], ",")
	name              = os.Args[2]
	input             = name + "-in"
	output            = name + "-out"
	hasLogs           = os.Getenv("CLIENT_LOGS") != ""
	hasListedSettings = os.Getenv("LISTED_SETTINGS") != ""
	reportFile        = must(os.OpenFile(name+".report", os.O_WRONLY|os.O_APPEND, 0))
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func now() string {
	return fmt.Sprintf("%.3f", float64(time.Now().UnixMilli())/1000)
}

func report(words ...any) {
	text := strings.ReplaceAll(fmt.Sprintln(words...), "\n", " ")
	must(fmt.Fprintln(reportFile, now(), text))
}

// feed returns after the last round, which ends the program.
func feed(send func(partition int32, number int)) {
	for round := range rounds {
		for partition := range partitions {
			send(int32(partition), round*partitions+partition)
		}
		time.Sleep(roundPause)
	}
}

// supervise starts a role again, with new clients, whenever it has failed.
func supervise(role string, work func() error) {
	for {
		report("error", role, "fatal:", work())
		time.Sleep(restartPause)
	}
}

func main() {
	if strings.HasPrefix(name, "sarama-") {
		runSarama()
	} else {
		runFranz()
	}
}
