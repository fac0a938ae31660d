package console

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"ringlog/admin/health"
	"ringlog/admin/search"
	"ringlog/admin/sizing"
	"ringlog/group/lag"
	"ringlog/internal/adminwire"
)

func TestShow(t *testing.T) {
	for _, c := range []struct {
		data   string
		format search.Format
		want   string
	}{
		{` {"id" :9007199254740993,"a":[ ],"s":"x\", {"} `, search.Auto, `json {"id": 9007199254740993, "a": [], "s": "x\", {"}`},
		{`1.10`, search.Auto, "text 1.10"},
		{`1.10`, search.JSON, "json 1.10"},
		{`{broken`, search.JSON, "text {broken"},
		{"\x00\xff", search.Auto, "hex 00ff"},
		{"a\x1b\xff\u202e", search.Text, "text a\ufffd\ufffd\ufffd"},
		{"ab", search.Hex, "hex 6162"},
		{"a" + strings.Repeat("é", 100), search.Auto, "text a" + strings.Repeat("é", 31) + "\ufffd"},
	} {
		if s := show(excerptOf([]byte(c.data), 100), c.format, 64, false); s.Format+" "+s.Text != c.want {
			t.Errorf("%q as %q: %+v, want %s", c.data, c.format, s, c.want)
		}
	}
	if s := show(excerpt{[]byte{}, -1}, search.Auto, 64, false); s.Format != "null" {
		t.Errorf("a null hot key: %+v", s)
	}
	deep := strings.Repeat("[", 5000) + strings.Repeat("1,", 50_000) + "1" + strings.Repeat("]", 5000)
	if s := show(excerptOf([]byte(deep), len(deep)), search.Auto, detailBytesMax, true); s.Format != "json" || !s.Truncated || len(s.Text) > 2*detailBytesMax {
		t.Errorf("deep JSON: %s, %d bytes", s.Format, len(s.Text))
	}
}

func FuzzLayOutJSON(f *testing.F) {
	f.Add(`{"a":[1,{"b":"\\"},[],{ }],"c":-1e9}`)
	f.Fuzz(func(t *testing.T, text string) {
		var want bytes.Buffer
		if len(text) > 500 || json.Indent(&want, []byte(strings.TrimSpace(text)), "", "  ") != nil || !json.Valid([]byte(text)) {
			return
		}
		if got, _ := layOutJSON([]byte(text), 1<<20, true); got != strings.Map(search.VisibleRune, want.String()) {
			t.Errorf("got %s, want %s", got, &want)
		}
	})
}

func TestFigures(t *testing.T) {
	for got, want := range map[string]string{
		formatCount(int64(9007199254740993)): "9,007,199,254,740,993", formatCount(-123456): "-123,456", formatCount((*int64)(nil)): unknown,
		formatBytes(999_600): "1 MB", formatRate(1234): "1.23k/s", formatSeconds(0.000227): "227 µs", formatSeconds(5400): "90 min", formatTrend(-20): "−20/s",
		printable("a\xffb"): `"a\xffb"`, afterLogin("//example.org/ui/topics"): uiPrefix, afterLogin("/ui/topics?q=a"): "/ui/topics?q=a",
		afterLogin("/ui/../\\example.org") + "!": uiPrefix + "!",
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestObservedFiguresAreValidPlannerInputs(t *testing.T) {
	for value := 1.0; value < 2e9; value *= 3.7 {
		plans, err := sizing.Evaluate(sizing.Assignment{Name: "rate", Text: formatRate(value)}, sizing.Assignment{Name: "record_bytes", Text: formatBytes(value)},
			sizing.Assignment{Name: "retention", Text: formatSeconds(value)})
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"rate", "record_bytes", "retention"} {
			if ratio := plans[0].Inputs[name].Value / value; ratio < 0.97 || ratio > 1.03 {
				t.Errorf("%s: %g became %g", name, value, plans[0].Inputs[name].Value)
			}
		}
	}
}

func TestPlannerShowsWhatGivenBrokersCarry(t *testing.T) {
	plans, err := sizing.Evaluate(sizing.Assignment{Name: "broker_count", Text: "3"}, sizing.Assignment{Name: "nic", Text: defaultLinks})
	if err != nil {
		t.Fatal(err)
	}
	var page strings.Builder
	if err := templates().ExecuteTemplate(&page, "planner-answer", &planner{Plans: plans}); err != nil {
		t.Fatal(err)
	}
	if text := page.String(); !strings.Contains(text, formatNumber(58750)+" <span>records/s") || !strings.Contains(text, "on 3 brokers, bound by network") || strings.Contains(text, " --") {
		t.Errorf("want the capacity, and no flag of the command line:\n%s", text)
	}
}

func TestPlotLeavesGaps(t *testing.T) {
	now, s := time.Unix(1000, 0), series{name: "In", values: []float64{0, 50, 100, 100}}
	for _, age := range []time.Duration{60, 54, 6, 0} {
		s.times = append(s.times, now.Add(-age*time.Second))
	}
	p := newPlot("", now, formatNumber, s)
	if got := fmt.Sprint(p.Lines[0].Path, p.Values, p.Times); got != "M0 100.0L100 50.0h0M900 0.0L1000 0.0h0[100 50 0] [1 min ago 30 s ago now]" {
		t.Error(got)
	}
}

func TestProblemsComeWorstFirst(t *testing.T) {
	row := func(name string, topic lag.TopicStanding) groupRow {
		return newGroupRow(&lag.GroupStanding{Group: name, Members: 1, Topics: []lag.TopicStanding{topic}}, func(topic string) bool { return topic != "hidden" })
	}
	facts := health.Facts{NoController: true, Brokers: []health.Broker{
		{ID: 1, Disks: []health.Disk{{Path: "/a", State: adminwire.DiskOnline, UsedShare: 0.9}}}, {ID: 3, Down: "fenced"},
	}, PartitionCount: 9, Partitions: []health.Partition{{Offline: true}, {Topic: "orders", ID: 4, Offline: true}}}
	var got []string
	for _, p := range findProblems(facts, []groupRow{
		row("slow", lag.TopicStanding{NeverDrains: true, Seconds: new(300.0)}), row("burst", lag.TopicStanding{NeverDrains: true, Seconds: new(3.0)}),
		row("late", lag.TopicStanding{Share: new(0.9)}), row("later", lag.TopicStanding{Share: new(0.95)}),
		row("lossy", lag.TopicStanding{Lost: 1200}), row("unseen", lag.TopicStanding{Topic: "hidden", Lost: 1}),
	}) {
		got = append(got, fmt.Sprintf("%s: %s [%s]", p.Severity, p.Summary, p.Link))
	}
	const want = `critical: No controller []
critical: Broker 3 is fenced [/ui/broker?node=3]
critical: 2 of 9 partitions offline, including orders-4 [/ui/topics?internal=true&sort=status]
critical: Group lossy lost 1200 unread record(s) to retention [/ui/group?group=lossy]
critical: Group late has used 90% of its topic's retention (and 1 other group) [/ui/groups]
warning: Disk /a of broker 1 is at least 85% full [/ui/broker?node=1]
warning: Group slow is 5m0s behind and not catching up [/ui/group?group=slow]`
	if text := strings.Join(got, "\n"); text != want {
		t.Error(text)
	}
}
