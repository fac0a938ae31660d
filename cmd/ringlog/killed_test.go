package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/engine/segment"
	"ringlog/server"
)

const (
	notClean    = "the last run did not stop cleanly"
	nothingLost = "no acknowledged record was lost"
)

// TestAStartAfterAKillSaysWhatBecameOfTheRecords: once, and not after a stop in order.
func TestAStartAfterAKillSaysWhatBecameOfTheRecords(t *testing.T) {
	broker, _ := onceKilled(t)
	if strings.Contains(broker.Log(), notClean) {
		t.Errorf("before any kill:\n%s", broker.Log())
	}
	broker.Restart()
	requireAll(t, broker.Log(), notClean, nothingLost+` by that" records=3`)
	broker.Stop()
	broker.Restart()
	if count := strings.Count(broker.Log(), notClean); count != 1 {
		t.Errorf("it is said %d times:\n%s", count, broker.Log())
	}
	broker.Kill() // with nothing in the journal
	broker.Restart()
	if count := strings.Count(broker.Log(), nothingLost); count != 2 {
		t.Errorf("it is said %d times:\n%s", count, broker.Log())
	}
}

func TestAStartPromisesNoMoreThanItHasProven(t *testing.T) {
	broker, s := onceKilled(t)
	journals, err := filepath.Glob(filepath.Join(server.LogsDirectory(broker.DataDirectory), segment.JournalName(0)))
	if err != nil || len(journals) != 1 {
		t.Fatalf("%q, %v", journals, err)
	}
	if err := os.Remove(journals[0]); err != nil {
		t.Fatal(err)
	}
	broker.Launch() // it does not become healthy
	if err := devcluster.Await(t.Context(), "status to name the remedy", func(context.Context) error {
		output, complaint, code := s.execute(t, strings.NewReader(""), "cluster", "status")
		if code == exitOK || !strings.Contains(output+complaint, "`ringlog disk accept --log-ends "+broker.DataDirectory+"`") {
			return errors.New(output + complaint)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if log := broker.Log(); !strings.Contains(log, notClean) || strings.Contains(log, nothingLost) {
		t.Errorf("%s", log)
	}
	succeed(t, s, "", "disk", "accept", "--log-ends", broker.DataDirectory)
	broker.Stop()
	broker.Restart()
	succeed(t, s, "d\n", "produce", "orders", "--partition", "1")
	succeed(t, s, "", "cluster", "status")
}
