package main

import (
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

type figures map[string]float64

// window is the measured time.
type window struct {
	begin time.Time
	end   time.Time
}

// windowAfter returns the window of a load whose warm-up begins at first.
func windowAfter(first time.Time) window {
	begin := first.Add(time.Duration(*warm) * time.Second)
	return window{begin: begin, end: begin.Add(time.Duration(*seconds) * time.Second)}
}

func (w window) has(moment time.Time) bool {
	return moment.After(w.begin) && moment.Before(w.end)
}

func (w window) isOver() bool {
	return time.Now().After(w.end)
}

// spent waits until the window is over, and returns what the broker has spent in it.
func (w window) spent() figures {
	time.Sleep(time.Until(w.begin))
	before := counters()
	time.Sleep(time.Until(w.end))
	out := figures{}
	for name, count := range counters() {
		out[name] = (count - before[name]) / float64(*seconds)
	}
	return out
}

// counters reads the counters whose growth in a second is the named figure.
func counters() figures {
	out := figures{}
	number := func(text string) float64 { return must(strconv.ParseFloat(text, 64)) }
	if *pid != 0 {
		stat := string(must(os.ReadFile(fmt.Sprintf("/proc/%d/stat", *pid))))
		afterName := strings.Fields(stat[strings.LastIndex(stat, ")")+1:])
		// These are the user and system times, in hundredths of a second.
		out["cpu_percent"] = number(afterName[11]) + number(afterName[12])
	}
	if *device != "" {
		stat := strings.Fields(string(must(os.ReadFile(*device))))
		out["disk_writes_per_s"] = number(stat[4])
		out["disk_mb_per_s"] = number(stat[6]) * 512 / 1e6
	}
	return out
}

type latencies struct {
	lock sync.Mutex
	all  []time.Duration
}

func (l *latencies) add(latency time.Duration) {
	l.lock.Lock()
	defer l.lock.Unlock()
	l.all = append(l.all, latency)
}

func (l *latencies) count() int {
	l.lock.Lock()
	defer l.lock.Unlock()
	return len(l.all)
}

// report adds figures such as NAME_p99.9_ms and NAME_max_ms.
func (l *latencies) report(out figures, name string) {
	l.lock.Lock()
	defer l.lock.Unlock()
	if len(l.all) == 0 {
		log.Fatal("nothing was completed in the measured time")
	}
	slices.Sort(l.all)
	ms := func(index int) float64 { return float64(l.all[index].Microseconds()) / 1000 }
	for _, percentile := range []float64{50, 75, 90, 95, 98, 99, 99.5, 99.8, 99.9} {
		out[fmt.Sprintf("%s_p%v_ms", name, percentile)] = ms(int(percentile * float64(len(l.all)) / 100))
	}
	out[name+"_max_ms"] = ms(len(l.all) - 1)
	out[name+"_count"] = float64(len(l.all))
}
