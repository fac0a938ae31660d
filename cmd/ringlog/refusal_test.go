package main

import (
	"strings"
	"testing"

	"ringlog/internal/testkit/ringlogtest"
)

// A client repeats in silence what a full disk refuses. Whoever waited for it is told why, and what to do; not
// that nobody answered.
func TestAFullDiskIsNamedToItsProducer(t *testing.T) {
	broker := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--set", "ringlog.disk.free.min.bytes=1000000TiB"}}) // more than any disk has
	s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	if _, complaint, code := s.execute(t, strings.NewReader(""), "topic", "create", "orders"); code != exitOK {
		t.Fatal(complaint)
	}
	_, complaint, code := s.execute(t, strings.NewReader("a record\n"), "produce", "orders", "--timeout", "2s")
	if code != exitRefused {
		t.Errorf("exit code %d", code)
	}
	requireAll(t, complaint, "KAFKA_STORAGE_ERROR", "no space left", "when the disk is full: delete topics")
}
