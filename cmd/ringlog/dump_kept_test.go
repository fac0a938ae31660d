package main

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
)

// keptFixture was written by a broker whose last journal frame had lost its table.
const keptFixture = "testdata/kept-doubtful-0000000002.spill"

func TestKeptFileFixtureShowsItsRecords(t *testing.T) {
	output := succeed(t, script{}, "", "dump", "--records", keptFixture)
	requireAll(t, output, "unverified:", `key "a"  value "1"`, `key "c"  value "the last value"`)
}

func TestRecordsOfAFrameWithoutATableAreReportedUntilTheirFileIsDeleted(t *testing.T) {
	const last = "the last value"
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	succeed(t, s, "", "topic", "create", "orders")
	succeed(t, s, "a:1\nb:2\nc:"+last+"\n", "produce", "orders", "--key-delimiter", ":")
	broker.Kill()
	logs := filepath.Join(broker.DataDirectory, "logs")
	journals, _ := filepath.Glob(filepath.Join(logs, "*.journal"))
	for _, path := range journals {
		content, err := os.ReadFile(path)
		if at := bytes.Index(content, []byte(last)); err == nil && at >= 0 {
			clear(content[at+len(last)+1:][:64]) // the record ends with its count of headers
			err = os.WriteFile(path, content, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	broker.Restart()
	file := filepath.Join(logs, "kept-doubtful-0000000002-interrupted.spill") // a torn write can lose the table too
	reported := func() bool {
		output, _, _ := s.execute(t, strings.NewReader(""), "cluster", "status")
		return strings.Contains(output, file)
	}
	if !reported() || strings.Contains(broker.Log(), nothingLost) {
		t.Fatalf("status does not name %s, or the log denies a loss", file)
	}
	requireAll(t, succeed(t, s, "", "dump", "--live", "--records", file), "unverified:", `key "a"  value "1"`, last)
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	if err := devcluster.Await(t.Context(), "status to forget the file", func(context.Context) error {
		if reported() {
			return errors.New("it is still named")
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}
