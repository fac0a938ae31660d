package main

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/server/servertest"
)

// The manual feeds an export to produce, which would commit an aborted record.
func TestConsoleExportLeavesOutAbortedRecords(t *testing.T) {
	t.Parallel()
	s := newSettingsSite(t, servertest.Options{Settings: map[string]string{"admin-addr": "127.0.0.1:0"}})
	s.fill("orders", "--partitions 1", 0)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(s.KafkaAddrs()...), kgo.TransactionalID("writer"))
	check(err)
	defer client.Close()
	check(client.BeginTransaction())
	check(client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("aborted")}).FirstErr())
	check(client.EndTransaction(t.Context(), kgo.TryAbort))
	for query, want := range map[string]int{"": 100, "&committed=false": 101} {
		response, err := http.Get(fmt.Sprint("http://", s.Server(1).AdminAddr(), "/v1/console/records-export?topic=orders", query))
		check(err)
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		check(err)
		if got := strings.Count(string(body), "\n"); got != want {
			t.Errorf("%q: %d records, want %d", query, got, want)
		}
	}
}
