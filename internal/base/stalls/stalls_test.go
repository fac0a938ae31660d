package stalls

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/internal/base/stages"
)

const ms = time.Millisecond

func spans(from, to time.Duration, cause stages.Cause) []stages.Span {
	return []stages.Span{{From: from * ms, To: to * ms, Cause: cause}}
}

// replicated is in the inbox from 10 to 20 ms, on the device until 50, and waits for a follower until 90.
func replicated() stages.Request {
	return stages.Request{Began: 10 * ms, Ended: [stages.Total]time.Duration{10 * ms, 20 * ms, 50 * ms, 90 * ms, 90 * ms},
		Storage: stages.Storage{TakenAt: 20 * ms, AppendedAt: 20 * ms, StoredAt: 50 * ms, AnsweredAt: 90 * ms, Device: 30 * ms, Replicated: true}}
}

func TestTimeGoesToTheCauseWithEvidence(t *testing.T) {
	const none, device, follower = stages.Unattributed, stages.Device, stages.Follower
	for name, c := range map[string]struct {
		change func(*stages.Request)
		seen   evidence
		want   split
	}{
		"no evidence":    {want: split{none: 10, device: 30, follower: 40}},
		"an idle device": {change: func(r *stages.Request) { r.Storage.Device = 5 * ms }, want: split{none: 35, device: 5, follower: 40}},
		"a paused process": {seen: evidence{unscheduled: spans(25, 60, stages.CPU)},
			want: split{none: 10, device: 5, stages.CPU: 35, follower: 30}},
		"throttling": {seen: evidence{unscheduled: spans(25, 60, stages.CPU), throttled: spans(0, 50, stages.Throttled)},
			want: split{none: 10, device: 5, stages.Throttled: 25, stages.CPU: 10, follower: 30}},
		"throttling that delays nothing": {seen: evidence{throttled: spans(0, 99, stages.Throttled), collecting: spans(0, 99, stages.GC)},
			want: split{none: 10, device: 30, follower: 40}},
		"a collection": {seen: evidence{collected: spans(48, 52, stages.GC), collecting: spans(12, 52, stages.GC), shard: stages.Spans{Delays: spans(0, 15, stages.CPU)}},
			want: split{none: 5, stages.CPU: 2, stages.GC: 7, device: 28, follower: 38}},
		"a blocked submission": {seen: evidence{shard: stages.Spans{Submits: spans(0, 50, stages.ShardBlocked)}},
			want: split{stages.ShardBlocked: 10, device: 30, follower: 40}},
		"a full journal": {change: func(r *stages.Request) { r.Storage.Room, r.Storage.AppendedAt = stages.JournalFull, 45*ms },
			want: split{none: 10, stages.JournalFull: 25, device: 5, follower: 40}},
		"a rejection after a wait": {change: func(r *stages.Request) { r.Storage.Room, r.Storage.AppendedAt = stages.Memory, 0 },
			want: split{none: 10, stages.Memory: 70}},
		"a slow write": {change: func(r *stages.Request) {
			r.Ended[stages.Response], r.Delivery = 99*ms, stages.Delivery{ReadyAt: 92 * ms, WritingAt: 95 * ms}
		}, want: split{none: 14, device: 30, follower: 40, stages.EarlierRequest: 2, stages.CPU: 3}},
		"a retry that waits for its original": {change: func(r *stages.Request) { r.Storage.AppendedAt, r.Storage.StoredAt = 0, 90*ms },
			want: split{none: 80}},
		"a late completion": {change: func(r *stages.Request) {
			r.Ended[stages.Response], r.Delivery = 99*ms, stages.Delivery{ReadyAt: 99 * ms, Own: true}
		}, want: split{none: 19, device: 30, follower: 40}},
		"a shard that blocks after the coarse end": {change: func(r *stages.Request) {
			r.Ended[stages.Response], r.Coarse, r.Delivery = 99*ms, true, stages.Delivery{ReadyAt: 99 * ms, Own: true}
		}, seen: evidence{shard: stages.Spans{Delays: spans(90, 99, stages.ShardBlocked)}},
			want: split{none: 10, device: 30, follower: 40, stages.ShardBlocked: 9}},
		"a shard that blocks before an earlier response": {change: func(r *stages.Request) {
			r.Ended[stages.Response], r.Coarse, r.Delivery = 99*ms, true, stages.Delivery{ReadyAt: 99 * ms}
		}, seen: evidence{shard: stages.Spans{Delays: spans(90, 96, stages.ShardBlocked)}},
			want: split{none: 10, device: 30, follower: 40, stages.ShardBlocked: 6, stages.EarlierRequest: 3}},
		"a slow reader": {change: func(r *stages.Request) { r.Arrival = stages.Arrival{Socket: 8 * ms, Reading: 5 * ms} },
			want: split{none: 15, stages.Socket: 3, device: 30, follower: 40}},
		"a blocked host": {change: func(r *stages.Request) { r.Arrival = stages.Arrival{Socket: 8 * ms, OnLoop: true} },
			seen: evidence{shard: stages.Spans{Delays: spans(4, 10, stages.ShardBlocked), Hosted: true}},
			want: split{none: 10, stages.Socket: 2, stages.ShardBlocked: 6, device: 30, follower: 40}},
		"a loop on another thread": {change: func(r *stages.Request) { r.Began, r.Arrival.OnLoop = 4*ms, true },
			seen: evidence{shard: stages.Spans{Delays: spans(4, 10, stages.ShardBusy)}},
			want: split{none: 16, device: 30, follower: 40}},
		"checks beside a busy host": {change: func(r *stages.Request) {
			r.Began, r.QueuedUntil, r.Check, r.Arrival.OnLoop = 2*ms, 7*ms, stages.Coordinator, true
		}, seen: evidence{shard: stages.Spans{Delays: spans(0, 10, stages.ShardBusy), Hosted: true}},
			want: split{none: 10, stages.EarlierRequest: 5, stages.Coordinator: 3, device: 30, follower: 40}},
		"a full socket beside a busy host": {change: func(r *stages.Request) {
			r.Ended[stages.Response], r.Delivery.Full, r.Arrival.OnLoop = 99*ms, true, true
		}, seen: evidence{shard: stages.Spans{Delays: spans(90, 99, stages.ShardBusy), Hosted: true}},
			want: split{none: 10, device: 30, follower: 40, stages.Socket: 9}},
		"a full socket": {change: func(r *stages.Request) {
			r.Ended[stages.Response], r.Delivery = 99*ms, stages.Delivery{ReadyAt: ms, WritingAt: ms, Full: true}
		}, want: split{none: 10, device: 30, follower: 40, stages.Socket: 9}},
	} {
		r := replicated()
		if c.change != nil {
			c.change(&r)
		}
		got := attribute(&r, &c.seen)
		for cause := range got {
			got[cause] /= ms
		}
		if got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

// An engine may run on another clock, so its marks can be anywhere.
func TestCausesAddUpWhateverTheMarks(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	at := func() time.Duration { return time.Duration(random.Int64N(100)) * ms }
	timeline := func(cause stages.Cause) []stages.Span {
		var line stages.Timeline
		for i := range time.Duration(6) {
			line.Add(stages.Span{From: i*15*ms + at()/5, To: i*15*ms + at()/3, Cause: cause})
		}
		return line.Between(nil, 0, time.Hour)
	}
	for range 2000 {
		r := replicated()
		r.Arrival = stages.Arrival{Socket: at(), Reading: at(), Memory: at(), Quota: at(), Earlier: at(), OnLoop: at() < 50*ms}
		r.Storage = stages.Storage{TakenAt: at(), AppendedAt: at(), StoredAt: at(), AnsweredAt: at(), Device: at() - 10*ms, Replicated: at() < 50*ms}
		r.Delivery = stages.Delivery{ReadyAt: at(), WritingAt: at()}
		got := attribute(&r, &evidence{timeline(stages.GC), timeline(stages.CPU), timeline(stages.GC), timeline(stages.Throttled),
			stages.Spans{Delays: timeline(stages.ShardBusy), Submits: timeline(stages.ShardBlocked), Hosted: at() < 50*ms}})
		var sum time.Duration
		for _, took := range got {
			sum += took
		}
		if sum != r.Took() || slices.Min(got[:]) < 0 {
			t.Fatalf("%+v took %v, split into %v", r, r.Took(), got)
		}
	}
}

func TestHistoryIsBoundedAndKeepsTheLongestStalls(t *testing.T) {
	var h history
	now := time.Duration(0)
	add := func(took time.Duration, cause stages.Cause, follower int32) {
		e := explained{from: now - took, to: now, follower: follower, topic: "t", client: strings.Repeat("é", 999), work: 1 << stages.Trim}
		e.split[cause] = took
		h.count(now, 100, 1)
		h.add(now, &e, 1, 1)
	}
	for ; now < 2*HistoryLength; now += 500 * ms {
		add(2*ms, stages.Device, 0)
	}
	add(300*ms, stages.Follower, 2)
	add(400*ms, stages.Follower, 2)
	add(200*ms, stages.Follower, 3)
	for range 2 * bucketStallsMax {
		now += 10 * ms
		add(3*ms, stages.Device, 0)
	}
	if len(h.buckets) > int(HistoryLength/bucketLength)+1 || len(h.buckets[len(h.buckets)-1].stalls) > bucketStallsMax {
		t.Errorf("%d buckets", len(h.buckets))
	}
	r := h.report(1, now, Query{Window: time.Minute, Limit: 2})
	if len(r.Stalls) != 2 || r.Stalls[0].Summary() != "follower 2 (100 %)" || r.Stalls[0].Requests != 2 || r.Stalls[0].Seconds != 0.4 ||
		r.Stalls[1].Summary() != "follower 3 (100 %)" || len(r.Stalls[0].Client) != clientBytesMax || r.Stalls[0].Background[0] != "journal-trim" {
		t.Errorf("the stalls are %+v", r.Stalls)
	}
	if age := r.Stalls[1].AgeSeconds; age != 0.32 {
		t.Errorf("a request of 200 ms that ended 120 ms ago began %v s ago", age)
	}
	if got := Summarize(r.Causes); r.SlowRequests != 135 || got != "follower 2 (60 %), device (23 %), follower 3 (17 %)" || len(r.Remedies()) != 2 {
		t.Errorf("%d slow requests because of %s", r.SlowRequests, got)
	}
	if hidden := r.Visible(func(string) bool { return false }).Stalls[0]; hidden.Topic+hidden.Client != "" || r.Stalls[0].Topic != "t" {
		t.Errorf("without Describe: %+v; with it: %+v", hidden, r.Stalls[0])
	}
	if none := h.report(1, now, Query{Window: -time.Hour, Limit: -1}); none.SlowRequests != 0 {
		t.Errorf("a malformed query returns %+v", none)
	}
}

func TestThrottlingOfAParentGroupIsSeen(t *testing.T) {
	files := map[string]string{"/proc/self/cgroup": "0::/pod/broker\n", "/sys/fs/cgroup/pod/broker/cpu.max": "max 100000\n",
		"/sys/fs/cgroup/pod/cpu.max": "50000 100000\n", "/sys/fs/cgroup/pod/cpu.stat": "nr_throttled 3\nthrottled_usec 70\n"}
	watch := throttle{read: func(file string) string { return files[file] }}
	watch.restart(100 * ms)
	watch.update(200 * ms)
	files["/sys/fs/cgroup/pod/cpu.stat"] = "nr_throttled 4\nthrottled_usec 90\n"
	watch.update(300 * ms)
	watch.update(400 * ms)
	if got := watch.periods.Between(nil, 0, time.Hour); !slices.Equal(got, spans(200, 300, stages.Throttled)) {
		t.Errorf("throttled in %v", got)
	}
}

func TestThresholdFollowsTheP99(t *testing.T) {
	var recorder stages.Recorder
	m := NewMonitor(1, &recorder, nil)
	for took, want := range map[time.Duration][2]time.Duration{0: {thresholdMin, thresholdMax}, 50 * ms: {40 * ms, thresholdMax}, time.Hour: {thresholdMax, thresholdMax}} {
		m.recent = stages.Histogram{}
		for i := range 500 {
			s := recorder.Begin()
			if i%50 == 0 {
				s.Arrival.Quota = took
			}
			s.Finish()
		}
		if m.adjust(stages.Now()); m.threshold < want[0] || m.threshold > want[1] {
			t.Errorf("with 2 %% at %v the threshold is %v", took, m.threshold)
		}
	}
}

func TestThresholdFallsSoonAfterABurst(t *testing.T) {
	var recorder stages.Recorder
	m := NewMonitor(1, &recorder, nil)
	second := func(requests int, took time.Duration) {
		for range requests {
			s := recorder.Begin()
			s.Arrival.Quota = took
			s.Finish()
		}
		m.adjust(stages.Now())
	}
	second(2000, time.Hour)
	for range 7 {
		second(200, 0)
	}
	if m.threshold == thresholdMax {
		t.Errorf("the threshold is still %v", m.threshold)
	}
}

func TestEveryCauseAndWorkIsDescribed(t *testing.T) {
	for cause, d := range Descriptions {
		if d.Meaning == "" || d.Remedy == "" || Describe(d.Name) != d {
			t.Errorf("cause %d is %+v", cause, d)
		}
	}
	if slices.Contains(WorkNames[1:], "") {
		t.Errorf("the kinds of work are %q", WorkNames)
	}
}
