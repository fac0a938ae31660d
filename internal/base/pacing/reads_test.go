package pacing

import (
	"math/rand/v2"
	"testing"
	"time"
)

// volume has a latency, and a limit that producers have left.
type volume struct {
	latency   time.Duration
	jitter    float64 // mean of a random addition, as a part of the latency
	megabytes float64
}

// scan returns the MB/s of a paced reader, and the part of its reads that queued for longer than the latency.
func (v volume) scan(slowCommits, pauses bool) (megabytes, delayed float64) {
	const bytes, count = 256 << 10, 20_000
	var r Reads
	var now, freeAt time.Duration
	random := rand.New(rand.NewPCG(1, 2))
	for range count {
		freeAt = max(freeAt, now-10*time.Millisecond) + time.Duration(bytes*1e3/v.megabytes)
		queued := max(freeAt-now, 0)
		if queued > v.latency {
			delayed++
		}
		took := queued + time.Duration(float64(v.latency)*(1+v.jitter*random.ExpFloat64()))
		if pauses && now%(700*time.Millisecond) > 650*time.Millisecond {
			took *= 3
		}
		r.Done(now+took, took, bytes, slowCommits)
		now += max(r.Gap(bytes), took*bytes/time.Duration(max(r.Depth(now), 2*bytes)))
	}
	return bytes * count / 1e6 / now.Seconds(), delayed / count
}

func TestReadsFindTheSpareBandwidth(t *testing.T) {
	for _, v := range []volume{
		{time.Millisecond, 0, 60}, {time.Millisecond, 0, 190}, {time.Millisecond, 0.25, 190},
		{time.Millisecond, 0, 900}, {5 * time.Millisecond, 0.25, 400},
	} {
		got, delayed := v.scan(false, false)
		if got < 0.75*v.megabytes || delayed > 0.03 {
			t.Errorf("%+v: %.0f MB/s, %.3f of the reads delayed", v, got, delayed)
		}
	}
}

func TestSlowCommitsWithoutAQueueDoNotStarveReads(t *testing.T) {
	if got, _ := (volume{time.Millisecond, 0, 900}).scan(true, false); got < 0.95*ReadRateUnqueued/1e6 || got > ReadRateUnqueued/1e6 {
		t.Errorf("%.0f MB/s", got)
	}
}

func TestPausesOfTheHostDoNotStarveReads(t *testing.T) {
	for _, slowCommits := range []bool{false, true} {
		if got, _ := (volume{time.Millisecond, 0, 150}).scan(slowCommits, true); got < 110 {
			t.Errorf("slow commits %t: %.0f MB/s", slowCommits, got)
		}
	}
}
