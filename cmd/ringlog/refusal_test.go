package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// A client repeats in silence what a full disk refuses. Whoever waited for it is told why, and what to do; not
// that nobody answered.
func TestAFullDiskIsNamedToItsProducer(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--set", "ringlog.disk.free.min.bytes=1000000TiB"}}) // more than any disk has
	s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	if _, complaint, code := s.execute(t, strings.NewReader(""), "topic", "create", "orders"); code != exitOK {
		t.Fatal(complaint)
	}
	complaint := refusedUntilTimeout(t, s, "a record\n", "produce", "orders")
	requireAll(t, complaint, "KAFKA_STORAGE_ERROR", "no space left", "when the disk is full: delete topics")
}

// refusedUntilTimeout returns the complaint of a command that retries a rejected request until its --timeout.
func refusedUntilTimeout(t *testing.T, s script, input string, arguments ...string) (complaint string) {
	t.Helper()
	testenv.WithGrowingTimeout(t, time.Second, func(timeout time.Duration) error {
		var code exitCode
		_, complaint, code = s.execute(t, strings.NewReader(input), append(arguments, "--timeout", timeout.String())...)
		if code == exitOK {
			t.Fatalf("%s succeeded", arguments)
		}
		if code != exitRefused {
			return fmt.Errorf("exit code %d: %s", code, complaint)
		}
		return nil
	})
	return complaint
}
