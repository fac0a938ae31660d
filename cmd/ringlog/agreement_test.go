package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/group/offsetreset"
	"ringlog/test/kit/ringlogtest"
)

// surfaces reaches one broker through the command line and through the console.
type surfaces struct {
	*testing.T
	broker *ringlogtest.Broker
}

func (s surfaces) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s surfaces) command(input, line string) string {
	s.Helper()
	return succeed(s.T, script{}, input, append(strings.Fields(line), "-b", s.broker.Address)...)
}

func (s surfaces) console(method, page, query string, status int) []byte {
	s.Helper()
	request, err := http.NewRequest(method, "http://"+s.broker.AdminAddress+"/v1/console/"+page+"?"+query, nil)
	s.check(err)
	response, err := http.DefaultClient.Do(request)
	s.check(err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if s.check(err); response.StatusCode != status {
		s.Errorf("%s %s?%s: %s %s, want %d", method, page, query, response.Status, text, status)
	}
	return text
}

func TestCommandsAndConsoleAgree(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	t.Run("offset resets", func(t *testing.T) { surfaces{t, broker}.testResets() })
	t.Run("hot keys", func(t *testing.T) { surfaces{t, broker}.testHotKeys() })
}

func (s surfaces) testResets() {
	s.command("", "topic create orders -p 2")
	producer, err := kgo.NewClient(kgo.SeedBrokers(s.broker.Address), kgo.TransactionalID("open"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	s.check(err)
	defer producer.Close()
	s.check(producer.BeginTransaction())
	began := time.Now().Add(-time.Hour).Truncate(time.Second)
	for i := range 5 {
		s.check(producer.ProduceSync(s.Context(), &kgo.Record{Topic: "orders", Timestamp: began.Add(time.Duration(i) * time.Second)}).FirstErr())
	}
	s.command("", "group reset billing --topic orders:0 --to 1 --execute")

	type plan struct {
		Partitions []offsetreset.Row
		LeftOut    map[string][]int32 `json:"left_out"`
	}
	for to, offset := range map[string]int64{"start": 0, "end": 5, "3": 3, "-1": 4, "-9": 0, "99": 5, "1s": 5, fmt.Sprint("@", began.Unix()+2): 2} {
		want := plan{[]offsetreset.Row{{Topic: "orders", From: new(int64(1)), To: offset, Latest: 5}}, map[string][]int32{"orders": {1}}}
		if to == "99" {
			want.Partitions[0].Asked = new(int64(99))
		}
		var printed plan
		var shown struct{ Data plan }
		s.check(json.Unmarshal([]byte(s.command("", "group reset billing --json --to "+to)), &printed))
		s.check(json.Unmarshal(s.console("GET", "reset-offsets", "group=billing&to="+url.QueryEscape(to), http.StatusOK), &shown))
		if !reflect.DeepEqual(printed, want) || !reflect.DeepEqual(shown.Data, want) {
			s.Errorf("to %s: the command has %+v and the console %+v, want %+v", to, printed, shown.Data, want)
		}
	}

	committed := func(want string) {
		s.Helper()
		if got := s.command("", "group export billing"); got != want {
			s.Errorf("committed %q, want %q", got, want)
		}
	}
	if _, _, code := (script{}).execute(s.T, nil, "group", "reset", "billing", "--topic", "orders:0,0", "--to", "end", "--execute", "-b", s.broker.Address); code != exitUsage {
		s.Errorf("a partition named twice gives exit code %d", code)
	}
	s.console("POST", "reset-offsets", "group=billing&offsets=orders:0:2+orders:0:3", http.StatusBadRequest)
	s.console("POST", "reset-offsets", "group=billing&offsets=orders:0:2+orders:2:0", http.StatusNotFound)
	committed("orders,0,1\n")
	s.command("", "group reset billing --shift 9223372036854775807 --execute")
	committed("orders,0,5\n")
	s.console("POST", "reset-offsets", "group=billing&offsets=orders:0:2+orders:1:99", http.StatusOK)
	committed("orders,0,2\norders,1,0\n")
}

func (s surfaces) testHotKeys() {
	s.command("", "topic create keys -p 4")
	long := strings.Repeat("x", 300)
	s.command("b:1\na:1\n"+long+"1:1\n"+strings.Repeat(long+"2:1\n", 2), "produce keys --key-delimiter : --partition 2")
	s.command("1\n1\n1\n", "produce keys --partition 2")
	type skew struct {
		Partitions []struct {
			Partition, Sampled int
			Ratio              float64 `json:"ratio_to_average"`
			Hot                bool
			Keys               []struct{ Records int }
		}
	}
	var printed skew
	var shown struct{ Data skew }
	s.check(json.Unmarshal([]byte(s.command("", "topic hot keys --json")), &printed))
	s.check(json.Unmarshal(s.console("GET", "hot-keys", "topic=keys", http.StatusOK), &shown))
	// Null keys are not listed, and long keys that begin alike are told apart. The command shows three keys, and idle partitions.
	if got := fmt.Sprint(printed, shown.Data); got != "{[{2 8 4 true [{2} {1} {1}]} {0 0 0 false []} {1 0 0 false []} {3 0 0 false []}]} {[{2 8 4 true [{2} {1} {1} {1}]}]}" {
		s.Errorf("the command and the console have %s", got)
	}
}
