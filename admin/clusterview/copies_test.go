package clusterview

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestWhoCopiesWhichHistory(t *testing.T) {
	for want, plan := range map[string]map[int32][]int32{
		"map[]":                    planCopies(1, []int32{1}, nil, nil),
		"map[1:[1] 5:[5]]":         planCopies(4, []int32{1, 2, 3, 4, 5}, nil, []int32{2}),
		"map[1:[1] 3:[1 2] 5:[5]]": planCopies(4, []int32{1, 2, 4, 5}, []int32{3}, nil),
		"map[2:[2] 9:[2]]":         planCopies(1, []int32{1, 2}, nil, []int32{2, 9}),
	} {
		if got := fmt.Sprint(plan); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	plan := planCopies(1, []int32{1}, []int32{2, 3, 4, 5, 6, 7, 8, 9, 10, 11}, []int32{11})
	if _, kept := plan[11]; !kept || len(plan) != copiesMax {
		t.Errorf("with many fenced brokers: %v", plan)
	}
}

func TestCopiedHistoryGivesTheSamePlots(t *testing.T) {
	var original, copied history
	for n := range 2*samplesPageMax + 5 {
		record(&original, n, 3, n)
	}
	now := original.span().newest
	record(&original, samplesMax, 3, 0) // by a wrong clock
	for range 3 {
		var page []sentSample
		text, _ := json.Marshal(original.page(samplesRequest{After: copied.span().newest, Now: now}))
		if err := json.Unmarshal(text, &page); err != nil {
			t.Fatal(err)
		}
		copied.insert(page)
		copied.insert(page) // from the other keeper
	}
	if key := keyOf("1"); !copied.span().newest.Equal(now) || !reflect.DeepEqual(copied.intervals(time.Hour, now), original.intervals(time.Hour, now)) ||
		!reflect.DeepEqual(copied.topicPoints(key, time.Hour, now), original.topicPoints(key, time.Hour, now)) ||
		!reflect.DeepEqual(copied.groupPoints(key, time.Hour, now), original.groupPoints(key, time.Hour, now)) {
		t.Errorf("the copy differs; it has %d samples", len(copied.samples))
	}
	if copied.dropOutside(now.Add(2 * historyLength)); len(copied.samples) > 0 {
		t.Error("old samples are kept")
	}
}

func TestSamplesFixture(t *testing.T) {
	const fixture = `{"Request":{"Node":2,"After":"2027-01-15T08:00:00Z","Now":"2027-01-15T08:00:05Z"},
		"Response":[{"At":"2027-01-15T08:00:05Z","Seconds":5,"Rates":{},"DiskUsed":1,"DiskBytes":2,"Latency":{"Counts":[0,10],"Seconds":1},
		"Topics":{"14598278634844962250":[3]},"AllTopics":true,"Groups":{"14598278634844962250":{"Records":4,"Seconds":6}}}]}`
	var call struct {
		Request  samplesRequest
		Response []sentSample
	}
	decoder := json.NewDecoder(strings.NewReader(fixture))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&call); err != nil {
		t.Fatal(err)
	}
	s := call.Response[0].sample()
	rates, _ := find(s.topics, keyOf("a"))
	if lag, _ := find(s.groups, keyOf("a")); lag != (groupLag{4, 6}) || rates.expand().BytesIn != 3 || s.latency().Requests() != 10 {
		t.Errorf("%+v", s)
	}
}

func TestBrokerCountsOnlyForItsPartOfAStep(t *testing.T) {
	var h history
	for _, n := range []int{50, 0, 1, 2} { // the clock is set back
		record(&h, n, 1, 0)
	}
	for n, want := range map[int]float64{2: 1, 3: 1, 60: 0.5} {
		if points := h.topicPoints(keyOf("0"), time.Hour, sampleTime(n)); len(points) != 1 || points[0].BytesIn != want {
			t.Errorf("at sample %d: %+v, want %g", n, points, want)
		}
	}
}
