package stages

import (
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestClassesContainTheirDurations(t *testing.T) {
	for took := time.Duration(0); took < 30*time.Second; took += took/7 + 1 {
		if class := classOf(took); took.Seconds() < lowerBound(class) || took.Seconds() >= lowerBound(class+1) {
			t.Fatalf("%v is in class %d, from %g to %g s", took, class, lowerBound(class), lowerBound(class+1))
		}
	}
	if class := classOf(math.MaxInt64); class != classes-1 {
		t.Errorf("the longest duration is in class %d", class)
	}
}

func TestQuantilesOfMergedHistograms(t *testing.T) {
	var fast, slow Histogram
	fast.Counts[classOf(time.Millisecond)], slow.Counts[classOf(time.Second)] = 980, 20
	fast.Add(&slow)
	for share, want := range map[float64]float64{0.5: 0.001, 0.97: 0.001, 0.99: 1} {
		if got := fast.Quantile(share); math.Abs(got-want) > want/4 {
			t.Errorf("quantile %g is %g s, want about %g", share, got, want)
		}
	}
	if empty := new(Histogram); empty.Quantile(0.99) != 0 || empty.Mean() != 0 {
		t.Error("an empty histogram has durations")
	}
}

func TestStagesAddUpToTheTotal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Recorder
		s := r.Begin()
		<-time.After(time.Second)
		s.EndAt(Validation, Now())
		s.EndAt(Fsync, Now()+time.Second) // before the queue ends
		<-time.After(2 * time.Second)
		s.EndAt(Queue, Now())
		<-time.After(3 * time.Second)
		s.EndAt(Replication, Now())
		<-time.After(4 * time.Second)
		s.Finish()
		s.Finish()
		recorded := r.Drain()
		for stage, want := range [Count]float64{1, 2, 0, 3, 4, 10} {
			if h := &recorded[stage]; h.Requests() != 1 || h.Mean() != want {
				t.Errorf("%v: %d requests of %g s, want one of %g", Stage(stage), h.Requests(), h.Mean(), want)
			}
		}
		if *r.Peek() != (Histograms{}) {
			t.Error("Drain left samples behind")
		}
	})
}

func TestSamplingFollowsTheLoad(t *testing.T) {
	var r Recorder
	request := func() {
		s := r.Begin()
		s.EndAt(Validation, Now())
		s.Finish()
	}
	const requests = 500_000
	if allocations := testing.AllocsPerRun(requests, request); allocations != 0 {
		t.Errorf("%g allocations per request", allocations)
	}
	if samples := r.samples.Load(); samples > requests/10 {
		t.Errorf("%d of %d requests were timed", samples, requests)
	}
	if estimate := r.Drain()[Total].Requests(); estimate < requests*9/10 || estimate > requests*11/10 { // over 10 standard deviations
		t.Errorf("%d requests were estimated, want about %d", estimate, requests)
	}
	r.Drain()
	if request(); r.samples.Load() != 1 {
		t.Error("a request after an idle interval was not timed")
	}
}
