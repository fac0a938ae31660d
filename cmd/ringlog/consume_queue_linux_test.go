package main

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/test/kit/ringlogtest"
)

// TestQueueLocksForPipe has a broker of its own, whose counters it reads.
func TestQueueLocksForPipe(t *testing.T) {
	t.Parallel()
	broker, native := ringlogtest.StartNative(t, ringlogtest.Options{Flags: []string{"--set", "offsets.topic.num.partitions=1"}})
	fill := func(topic, protocol string, jobs int) consumeSite {
		s := consumeSite{t, broker.Address, topic, protocol}
		s.run(exitOK, "", "topic create TOPIC -p 1")
		s.run(exitOK, numberLines(1, jobs), "produce TOPIC")
		return s
	}
	const delivered, renewed = "ringlog_queue_delivered_records_total", "ringlog_queue_renewed_locks_total"
	for name, protocol := range map[string]string{"kafka": "", "native": " --protocol native --native-addr " + native} {
		s := fill(name, protocol, 100)
		before := broker.Metric(delivered)
		s.readAndExit(s.pipe, "consume TOPIC --queue TOPIC")
		if locked := broker.Metric(delivered) - before; locked != 4 {
			t.Errorf("%s: a reader that exited in the fourth job had locked %v", name, locked)
		}

		reader, writer := s.pipe()
		interrupt, wait := s.start(writer, "consume TOPIC --queue TOPIC-all")
		got := make([]byte, len(numberLines(1, 100)))
		_, err := io.ReadFull(reader, got)
		s.check(err)
		interrupt()
		if code, complaint := wait(); code != exitOK {
			t.Fatalf("%s: exit code %d: %s", name, code, complaint)
		}
		if !slices.Equal(slices.Sorted(slices.Values(strings.Fields(string(got)))), strings.Fields(numberLines(1, 100))) {
			t.Errorf("%s: the jobs during and after the trial were %q", name, got)
		}
	}

	s := fill("slow", "", 100)
	reader, writer := s.pipe()
	before, deliveredBefore := broker.Metric(renewed), broker.Metric(delivered)
	_, wait := s.start(writer, "consume TOPIC --queue TOPIC --reader-timeout 1h")
	deadline := time.Now().Add(patience)
	for check := time.Tick(50 * time.Millisecond); broker.Metric(renewed) < before+2; <-check {
		if time.Now().After(deadline) {
			t.Fatal("the lock of an unread job was not renewed twice")
		}
	}
	_, err := io.ReadFull(reader, make([]byte, len(numberLines(1, 30))+2))
	s.check(err)
	s.check(reader.Close())
	if code, complaint := wait(); code != exitFailed {
		t.Fatalf("exit code %d: %s", code, complaint)
	}
	if locked := broker.Metric(delivered) - deliveredBefore; locked != 31 {
		t.Errorf("a slow reader that exited in job 31 had locked %v", locked)
	}
}
