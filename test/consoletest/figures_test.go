package consoletest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/ringlogtest"
)

type standing struct {
	Group, Topic        string
	Partition           int32
	Committed, End, Lag int64
}

func TestEveryNodeShowsTheFiguresOfTheLagCommand(t *testing.T) {
	t.Parallel()
	s := startSite(t, "ringlog.lag.interval.ms=200")
	s.create("orders", 3, nil)
	for i := range int32(60) {
		s.produce(&kgo.Record{Topic: "orders", Partition: i % 3})
	}
	for i := range int64(6) { // on all three coordinators
		s.commit(fmt.Sprint("group-", i), "orders", i, 2*i, 20)
	}
	output, err := exec.Command(ringlogtest.Binary(t), "lag", "--json", "--interval", "1ms", "--timeout", "1m", "--brokers", s.Nodes[0].Kafka, "--admin", s.Nodes[0].Admin).Output()
	must(t, err)
	var reported []standing
	must(t, json.Unmarshal(output, &reported))
	want, totals := map[string][]standing{}, map[string]int64{}
	for _, row := range reported {
		want[row.Group], totals[row.Group] = append(want[row.Group], row), totals[row.Group]+row.Lag
	}
	if len(reported) != 18 || totals["group-5"] != 25 {
		t.Fatalf("ringlog lag: %s", output)
	}
	compare := func(node int) error {
		var list struct{ Groups []standing }
		if err := s.get(node, "groups", &list); err != nil {
			return err
		}
		got := map[string]int64{}
		for _, g := range list.Groups {
			var detail struct{ Partitions []standing }
			if err := s.get(node, "group?group="+g.Group, &detail); err != nil || !slices.Equal(detail.Partitions, want[g.Group]) {
				return fmt.Errorf("node %d has %+v, want %+v: %v", node+1, detail.Partitions, want[g.Group], err)
			}
			got[g.Group] = g.Lag
		}
		if !maps.Equal(got, totals) {
			return fmt.Errorf("node %d has %v, want %v", node+1, got, totals)
		}
		return nil
	}
	for node := range s.Nodes {
		s.await("equal figures", func() error { return compare(node) })
	}
	s.Nodes[1].Kill()
	for _, node := range []int{0, 2} {
		for _, page := range []string{"overview", "topics", "topic?topic=orders", "groups", "latency", "transactions"} {
			s.await("the killed node in "+page, func() error {
				if text, err := body(http.Get(s.api(node, page))); err != nil || !bytes.Contains(text, []byte(`"missing":[{"node":2,`)) {
					return fmt.Errorf("%s, %v", text, err)
				}
				return nil
			})
		}
		s.await("equal figures after the failover", func() error { return compare(node) })
	}
	if text, err := body(http.Get(s.ui("groups"))); !bytes.Contains(text, []byte("Broker 2 is not included")) {
		t.Errorf("%s, %v", text, err)
	}
}

type recordPage struct {
	Records []struct{ Value struct{ Text string } }
	Cursor  string
	Errors  map[string]string
}

// values follows the cursor to the end.
func (s *site) values(query string) (values []string) {
	for cursor := ""; ; {
		var page recordPage
		s.await("a page", func() error {
			page = recordPage{}
			if err := s.get(1, "records?topic=events&limit=7&cursor="+cursor+"&"+query, &page); err != nil || len(page.Errors) > 0 {
				return fmt.Errorf("%v, %v", page.Errors, err)
			}
			return nil
		})
		for _, r := range page.Records {
			values = append(values, r.Value.Text)
		}
		if cursor = page.Cursor; cursor == "" {
			return values
		}
	}
}

func TestRecordsAndChangesReachOtherNodes(t *testing.T) {
	t.Parallel()
	s, ctx := startSite(t), t.Context()
	s.create("events", 3, nil)
	var all []string
	var records []*kgo.Record
	began := time.Now().Add(-time.Hour).Truncate(time.Second)
	for i := range 60 {
		all = append(all, fmt.Sprintf("v%02d", i))
		records = append(records, &kgo.Record{Topic: "events", Partition: int32(i % 3), Timestamp: began.Add(time.Duration(i) * time.Second),
			Key: fmt.Appendf(nil, "k%d", i/20), Value: []byte(all[i]), Headers: []kgo.RecordHeader{{Key: "tens", Value: fmt.Append(nil, i/10)}}})
	}
	s.produce(records...)
	reversed := slices.Clone(all)
	slices.Reverse(reversed)
	for query, want := range map[string][]string{
		"": reversed, "from=start": all, "from=18": all[54:], "from=-1": all[57:], "from=start&partition=1&value=v0": {"v01", "v04", "v07"},
		"from=" + began.Add(50*time.Second).UTC().Format(time.RFC3339): all[50:], "from=1s": nil,
		"key=k2": reversed[:20], "from=start&header=tens=3": all[30:40], "header=ten": nil,
	} {
		if got := s.values(query); !slices.Equal(got, want) {
			t.Errorf("%q: %v, want %v", query, got, want)
		}
	}

	writer := s.client(kgo.TransactionalID("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for value, commit := range map[string]kgo.TransactionEndTry{"txn-aborted": kgo.TryAbort, "txn-committed": kgo.TryCommit} {
		must(t, writer.BeginTransaction())
		must(t, writer.ProduceSync(ctx, &kgo.Record{Topic: "events", Value: []byte(value)}).FirstErr())
		must(t, writer.EndTransaction(ctx, commit))
	}
	s.await("the committed record", func() error {
		if got := s.values("value=txn"); !slices.Equal(got, []string{"txn-committed"}) || len(s.values("value=txn&committed=false")) != 2 {
			return fmt.Errorf("%v", got)
		}
		return nil
	})

	keyed := &kgo.Record{Topic: "events", Key: []byte("customer-17")}
	must(t, s.client().ProduceSync(ctx, keyed).FirstErr())
	for node := range s.Nodes {
		text, err := s.post(node, "produce", url.Values{"topic": {"events"}, "key": {fmt.Sprintf("%x", keyed.Key)}, "value": {"00 ff"}, "encoding": {"hex"}})
		must(t, err)
		var produced struct {
			Data struct{ Partition, Offset int32 }
		}
		must(t, json.Unmarshal([]byte(text), &produced))
		stored, err := body(http.Get(s.api(0, fmt.Sprintf("record-data?topic=events&partition=%d&offset=%d", keyed.Partition, produced.Data.Offset))))
		if produced.Data.Partition != keyed.Partition || string(stored) != "\x00\xff" {
			t.Errorf("%s: stored %q in partition %d: %v", text, stored, keyed.Partition, err)
		}
	}

	s.client(kgo.ConsumerGroup("active"), kgo.ConsumeTopics("events"), kgo.DisableAutoCommit()).PollRecords(ctx, 1)
	for _, c := range [][3]string{
		{"reset-offsets", "group=active&offsets=events:0:1", "409 Conflict"},
		{"reset-offsets", "group=misspelt&offsets=events:0:1", "404 Not Found"},
		{"reset-offsets", "group=active&offsets=events:3:1", "404 Not Found"},
		{"reset-offsets", "group=active&offsets=events:0:-1", "400 Bad Request"},
		{"create-topic", "topic=events", "409 Conflict"},
		{"create-topic", "topic=new&replicas=4", "400 Bad Request"},
		{"alter-topic", "topic=events&partitions=2&config=retention.ms=1ms&accept_deletion=true", "400 Bad Request"},
		{"alter-topic", "topic=events&partitions=4&config=no.such.setting=1", "400 Bad Request"},
		{"delete-topic", "topic=events", "400 Bad Request"},
		{"delete-topic", "topic=__consumer_offsets&confirm=__consumer_offsets", "400 Bad Request"},
		{"produce", "topic=__consumer_offsets&value=x", "400 Bad Request"},
		{"produce", "topic=events&value=" + strings.Repeat("x", 2<<20), "400 Bad Request"},
		{"produce", "topic=events&value=x&tombstone=true", "400 Bad Request"},
	} {
		form, _ := url.ParseQuery(c[1])
		if _, err := s.post(2, c[0], form); err == nil || !strings.HasPrefix(err.Error(), c[2]) {
			t.Errorf("%s %.80s: %v, want %s", c[0], c[1], err, c[2])
		}
	}
	config, err := body(http.Get(s.api(2, "topic-config?topic=events")))
	var topic struct{ Partitions []any }
	if must(t, s.get(2, "topic?topic=events", &topic)); err != nil || len(topic.Partitions) != 3 || bytes.Contains(config, []byte(`"source":"topic"`)) {
		t.Errorf("a rejected change took effect in part: %d partitions, %s, %v", len(topic.Partitions), config, err)
	}
}
