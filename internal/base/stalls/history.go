package stalls

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"ringlog/internal/base/stages"
)

const (
	bucketLength = 5 * time.Second
	// bucketStallsMax bounds the stalls of a bucket. The shortest is dropped first.
	bucketStallsMax = 6
	clientBytesMax  = 64
)

// explained is a slow request with its causes.
type explained struct {
	from, to  time.Duration
	at        time.Time
	split     split
	follower  int32
	work      stages.WorkSet
	topic     string
	partition int32
	client    string
	disk      string
	pause     bool // of the process, instead of a request
}

func (e *explained) took() time.Duration { return e.to - e.from }

func (e *explained) mainCause() stages.Cause {
	return stages.Cause(slices.Index(e.split[:], slices.Max(e.split[:])))
}

// stall is overlapping requests with one main cause.
type stall struct {
	slowest  explained
	from, to time.Duration
	requests float64
}

func (s *stall) includes(e *explained) bool {
	cause := e.mainCause()
	return e.from < s.to && s.from < e.to && cause == s.slowest.mainCause() && (cause != stages.Follower || e.follower == s.slowest.follower)
}

// tally sums slow requests.
type tally struct {
	requests, slow int64
	split          split
	followers      []followerTime // split[stages.Follower], by broker
	work           [stages.Works]time.Duration
}

type followerTime struct {
	broker int32
	took   time.Duration
}

// add counts e as weight requests' time.
func (t *tally) add(e *explained, weight float64) {
	scaled := func(d time.Duration) time.Duration { return time.Duration(float64(d) * weight) }
	for cause, took := range e.split {
		t.split[cause] += scaled(took)
	}
	t.addFollower(followerTime{e.follower, scaled(e.split[stages.Follower])})
	for work := range stages.Works {
		if e.work.Has(work) {
			t.work[work] += scaled(e.took())
		}
	}
}

func (t *tally) addFollower(f followerTime) {
	if i := slices.IndexFunc(t.followers, func(known followerTime) bool { return known.broker == f.broker }); i >= 0 {
		t.followers[i].took += f.took
	} else if f.took > 0 {
		t.followers = append(t.followers, f)
	}
}

func (t *tally) merge(other *tally) {
	t.requests, t.slow = t.requests+other.requests, t.slow+other.slow
	for cause, took := range other.split {
		t.split[cause] += took
	}
	for _, f := range other.followers {
		t.addFollower(f)
	}
	for work, took := range other.work {
		t.work[work] += took
	}
}

func (t *tally) report(node int32) Report {
	r := Report{Requests: max(t.requests, t.slow), SlowRequests: t.slow}
	for cause, took := range t.split {
		if r.SlowSeconds += took.Seconds(); took > 0 && stages.Cause(cause) != stages.Follower {
			r.Causes = append(r.Causes, Share{Cause: Descriptions[cause].Name, Broker: node, Seconds: took.Seconds()})
		}
	}
	for _, f := range t.followers {
		r.Causes = append(r.Causes, Share{Cause: Descriptions[stages.Follower].Name, Broker: f.broker, Seconds: f.took.Seconds()})
	}
	for work, took := range t.work {
		if took > 0 {
			r.Background = append(r.Background, WorkShare{Work: WorkNames[work], Seconds: took.Seconds()})
		}
	}
	return r
}

type bucket struct {
	from time.Duration
	tally
	stalls []stall
}

// history keeps the last hour, and sums since startup. Its times are readings of stages.Now.
type history struct {
	buckets []*bucket // oldest first
	total   tally
}

func (h *history) bucketAt(now time.Duration) *bucket {
	if n := len(h.buckets); n > 0 && now-h.buckets[n-1].from < bucketLength {
		return h.buckets[n-1]
	}
	h.buckets = slices.DeleteFunc(h.buckets, func(b *bucket) bool { return now-b.from > HistoryLength })
	h.buckets = append(h.buckets, &bucket{from: now})
	return h.buckets[len(h.buckets)-1]
}

func (h *history) count(now time.Duration, requests, slow int64) {
	if requests > 0 || slow > 0 {
		counts := tally{requests: requests, slow: slow}
		h.bucketAt(now).merge(&counts)
		h.total.merge(&counts)
	}
}

// add records a request that stands for so many requests, and for so many times its duration.
func (h *history) add(now time.Duration, e *explained, requests, weight float64) {
	b := h.bucketAt(now)
	b.add(e, weight)
	h.total.add(e, weight)
	i := slices.IndexFunc(b.stalls, func(s stall) bool { return s.includes(e) })
	if i < 0 {
		if i = b.makeRoom(e.took()); i < 0 {
			return
		}
		b.stalls[i] = stall{from: e.from, to: e.to}
	}
	s := &b.stalls[i]
	s.from, s.to, s.requests = min(s.from, e.from), max(s.to, e.to), s.requests+requests
	if e.took() > s.slowest.took() {
		s.slowest = *e
		s.slowest.client = strings.Clone(strings.ToValidUTF8(e.client[:min(len(e.client), clientBytesMax)], ""))
	}
}

// makeRoom returns the place for a stall of that length, or -1 if all others are longer.
func (b *bucket) makeRoom(took time.Duration) int {
	if len(b.stalls) < bucketStallsMax {
		b.stalls = append(b.stalls, stall{})
		return len(b.stalls) - 1
	}
	place := -1
	for i := range b.stalls {
		if other := b.stalls[i].slowest.took(); other < took {
			place, took = i, other
		}
	}
	return place
}

func (h *history) report(node int32, now time.Duration, q Query) Report {
	var sum tally
	var stalls []*stall
	since := now - min(q.Window, HistoryLength)
	for _, b := range h.buckets {
		if b.from+bucketLength <= since {
			continue
		}
		sum.merge(&b.tally)
		for i := range b.stalls {
			stalls = append(stalls, &b.stalls[i])
		}
	}
	slices.SortFunc(stalls, func(a, b *stall) int { return cmp.Compare(b.slowest.took(), a.slowest.took()) })
	r := sum.report(node)
	for _, s := range stalls[:min(len(stalls), max(q.Limit, 0), ListedMax)] {
		r.Stalls = append(r.Stalls, s.describe(node, now))
	}
	return Merge(q.Limit, r)
}

func (s *stall) describe(node int32, now time.Duration) Stall {
	e := &s.slowest
	var own tally
	own.add(e, 1)
	r := own.report(node)
	rank(r.Causes, r.SlowSeconds)
	described := Stall{At: e.at, AgeSeconds: (now - e.from).Seconds(), Broker: node, Seconds: e.took().Seconds(), Requests: int64(s.requests + 0.5), Topic: e.topic, Partition: e.partition,
		Client: e.client, Disk: e.disk, Causes: r.Causes, Background: []string{}, Pause: e.pause}
	for _, share := range r.Background {
		described.Background = append(described.Background, share.Work)
	}
	return described
}
