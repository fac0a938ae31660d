package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/server/servertest"
)

func TestDumpExportsNoAbortedRecordsOrMarkers(t *testing.T) {
	cluster := servertest.Start(t, servertest.Options{})
	s := newTerminal(t, cluster)
	s.expect("topic create orders", "", exitOK)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	producers := make([]*kgo.Client, 2)
	for i := range producers {
		var err error
		producers[i], err = kgo.NewClient(kgo.SeedBrokers(cluster.KafkaAddrs()...), kgo.DefaultProduceTopic("orders"),
			kgo.TransactionalID(fmt.Sprint("producer-", i)), kgo.TransactionTimeout(10*time.Minute))
		must(err)
		t.Cleanup(producers[i].Close)
	}
	begin := func(producer *kgo.Client, value string) {
		must(producer.BeginTransaction())
		must(producer.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr())
	}
	first, second := producers[0], producers[1]
	begin(first, "aborted-1")
	begin(second, "committed-1")
	must(second.EndTransaction(t.Context(), kgo.TryCommit))
	begin(second, "aborted-2")
	must(second.EndTransaction(t.Context(), kgo.TryAbort))
	begin(second, "open")
	must(first.EndTransaction(t.Context(), kgo.TryAbort))
	begin(first, "committed-2")
	must(first.EndTransaction(t.Context(), kgo.TryCommit))
	begin(first, "last") // waits for the marker before it
	s.expect("produce orders", "plain\n", exitOK)

	var disks []struct{ Path string }
	must(json.Unmarshal([]byte(s.expect("disk list --json", "", exitOK)), &disks))
	cluster.Stop()
	dumped := func(arguments string) (values []string) {
		for line := range strings.Lines(s.expect("dump --records --json --data-dir "+filepath.Dir(disks[0].Path)+" "+arguments, "", exitOK)) {
			var record jsonRecord
			must(json.Unmarshal([]byte(line), &record))
			if strings.Contains(record.Says, "marker") {
				values = append(values, "marker")
			} else {
				values = append(values, strings.TrimSpace(*record.Value+" "+record.Says))
			}
		}
		return values
	}
	segments, err := filepath.Glob(filepath.Join(disks[0].Path, "*", "*.log"))
	must(err)
	segment := segments[slices.IndexFunc(segments, func(path string) bool {
		content, _ := os.ReadFile(path)
		return bytes.Contains(content, []byte("committed-2"))
	})]
	committed := []string{"committed-1", "open open transaction", "committed-2", "last open transaction", "plain"}
	for arguments, want := range map[string][]string{"orders": committed, segment: committed, "orders --until 2": {"committed-1"}} {
		if got := dumped(arguments); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", arguments, got, want)
		}
	}
	s.expect("dump --records --json orders --data-dir "+filepath.Dir(disks[0].Path), "", exitOK, "up to 2 records whose transaction is open")
	if all := dumped("orders --include-aborted"); len(all) != 11 || all[0] != "aborted-1 aborted transaction" {
		t.Errorf("with --include-aborted: %q", all)
	}
}
