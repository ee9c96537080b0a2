package main

import (
	"bytes"
	"fmt"
	"log"
	"os"
	"path/filepath"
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
	before, threadsBefore := counters(), threadTimes()
	time.Sleep(time.Until(w.end))
	out := figures{}
	for name, count := range counters() {
		out[name] = (count - before[name]) / float64(*seconds)
	}
	for thread, used := range threadTimes() {
		out["thread_cpu_percent"] = max(out["thread_cpu_percent"], (used-threadsBefore[thread])/float64(*seconds))
	}
	return out
}

// counters reads the counters whose growth in a second is the named figure.
func counters() figures {
	out := figures{"client_cpu_percent": cpuTime(must(os.ReadFile("/proc/self/stat")))}
	if *pid != 0 {
		out["cpu_percent"] = cpuTime(must(os.ReadFile(fmt.Sprintf("/proc/%d/stat", *pid))))
	}
	if *device != "" {
		stat := strings.Fields(string(must(os.ReadFile(*device))))
		out["disk_writes_per_s"] = number(stat[4])
		out["disk_mb_per_s"] = number(stat[6]) * 512 / 1e6
	}
	return out
}

// threadTimes returns the CPU time of each of the broker's threads, except those that have just ended.
func threadTimes() figures {
	out := figures{}
	for _, path := range must(filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", *pid))) {
		if stat, err := os.ReadFile(path); err == nil {
			out[path] = cpuTime(stat)
		}
	}
	return out
}

// cpuTime adds the user and system times of a stat file in /proc, which are in hundredths of a second.
func cpuTime(stat []byte) float64 {
	afterName := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	return number(afterName[11]) + number(afterName[12])
}

func number(text string) float64 {
	return must(strconv.ParseFloat(text, 64))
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
