package lag_test

import (
	"reflect"
	"testing"
	"time"

	"ringlog/group/lag"
)

func versionedLook(o lag.Observation, unobserved int) *lag.GroupLook {
	return &lag.GroupLook{Group: "billing", Activity: lag.Activity{Members: 1, PollInterval: 5 * time.Minute}, Topics: []lag.TopicLook{{
		Topic: "orders", Version: lag.Version{State: 1, Evictions: 1}, Unobserved: unobserved, Partitions: []lag.PartitionLook{{Observation: o}},
	}}}
}

func TestUnchangedLookEqualsAFullOne(t *testing.T) {
	now, full, repeated, told := time.Unix(1e9, 0), lag.NewMonitor(), lag.NewMonitor(), 0
	o := lag.Observation{Committed: 4, End: 10, NextTimestamp: now, Retention: time.Hour, FromDisk: new(true)}
	for i := range 60 {
		o.At = now.Add(time.Duration(i) * time.Minute)
		look := versionedLook(o, 0)
		want := full.Step(o.At, look)
		if topic := &look.Topics[0]; i > 0 {
			topic.Unchanged, topic.Partitions = true, nil
		}
		if got := repeated.Step(o.At, look); !reflect.DeepEqual(got, want) || !reflect.DeepEqual(repeated.Snapshot(), full.Snapshot()) {
			t.Fatalf("minute %d: events %+v, want %+v; or the snapshots differ", i, got, want)
		}
		told += len(want)
	}
	if told != 3 {
		t.Errorf("%d events, want stuck, warning and critical", told)
	}
}

func TestWhichLooksAreUnchanged(t *testing.T) {
	now, same, evicted := time.Unix(1e9, 0), lag.Version{State: 1, Evictions: 1}, lag.Version{State: 1, Evictions: 2}
	for name, c := range map[string]struct {
		seen       lag.Observation
		unobserved int
		version    lag.Version
		want       bool
	}{
		"no lag":                 {lag.Observation{Committed: 10}, 0, evicted, true},
		"another state":          {lag.Observation{Committed: 10}, 0, lag.Version{State: 2, Evictions: 1}, false},
		"a partition is missing": {lag.Observation{Committed: 10}, 1, same, false},
		"in memory":              {lag.Observation{NextTimestamp: now, FromDisk: new(false)}, 0, same, true},
		"perhaps evicted":        {lag.Observation{NextTimestamp: now, FromDisk: new(false)}, 0, evicted, false},
		"on disk":                {lag.Observation{NextTimestamp: now, FromDisk: new(true)}, 0, evicted, true},
		"the read failed":        {lag.Observation{FromDisk: new(true)}, 0, same, false},
		"and the version is 0":   {lag.Observation{FromDisk: new(true)}, 0, lag.Version{}, false},
		"the status is missing":  {lag.Observation{NextTimestamp: now}, 0, same, false},
	} {
		m := lag.NewMonitor()
		c.seen.At, c.seen.End = now, 10
		m.Step(now, versionedLook(c.seen, c.unobserved))
		if got := m.Unchanged("billing", "orders", [16]byte{}, c.version); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
		if m.Unchanged("other", "orders", [16]byte{}, same) || m.Unchanged("billing", "other", [16]byte{}, same) || m.Unchanged("billing", "orders", [16]byte{1}, same) {
			t.Errorf("%s: the version counts for another group or topic", name)
		}
	}
}
