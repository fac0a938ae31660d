package share

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

const hour = 3_600_000

// waitingRig is a rig that parks waiting jobs, with what its coordinator has stored.
type waitingRig struct {
	*rig
	// keyOf gives the records keys.
	keyOf    func(offset int64) uint64
	snapshot []byte
	pages    map[int64][]byte
	// storedBytes is the size of the last store.
	storedBytes int
}

func newWaitingRig(t testing.TB, keyOf func(int64) uint64) *waitingRig {
	r := &waitingRig{rig: newRig(t, func(s *Settings) { s.Ordered, s.BackoffMillis = keyOf != nil, hour }), keyOf: keyOf, pages: map[int64][]byte{}}
	r.KeepWaiting = true
	return r
}

func (r *waitingRig) store() {
	var sequence uint64
	r.snapshot, sequence = r.Snapshot()
	r.storedBytes = len(r.snapshot)
	for _, page := range r.WaitingChanges() {
		r.pages[page.ID] = page.Data
		if page.Data == nil {
			delete(r.pages, page.ID)
		}
		r.storedBytes += len(page.Data)
	}
	r.Commit(sequence)
}

// failOver loads the last store.
func (r *waitingRig) failOver() {
	r.Helper()
	p, err := Restore(r.snapshot)
	if err != nil {
		r.Fatal(err)
	}
	var pages []WaitingPage
	for id, data := range r.pages {
		pages = append(pages, WaitingPage{id, data})
	}
	p.RestoreWaiting(pages)
	r.adopt(p)
}

func (r *waitingRig) adopt(p *Partition) {
	p.KeepWaiting = true
	p.Configure(r.now, r.settings)
	r.Partition = p
}

// round stores, fetches up to that many jobs, and acknowledges each with the result of decide.
func (r *waitingRig) round(jobs int64, decide func(offset int64, attempt int16) Ack) (delivered int) {
	r.Helper()
	r.Tick(r.now)
	r.store()
	request := Request{Holder: 1, Records: jobs, Exact: true}
	var acquired []Acquired
	for from, more := int64(0), true; more; {
		offset, ok := r.Want(from, r.end)
		if !ok {
			break
		}
		b := Batch{First: offset - offset%r.batchSize}
		b.Last = min(b.First+r.batchSize, r.end) - 1
		for at := b.First; r.settings.Ordered && at <= b.Last; at++ {
			b.Records = append(b.Records, Record{at, r.keyOf(at)})
		}
		acquired, more = r.Acquire(offset, &b, &request, acquired)
		from = b.Last + 1
	}
	var acks []Ack
	for _, a := range acquired {
		for offset := a.First; offset <= a.Last; offset++ {
			ack := decide(offset, a.Count)
			ack.First, ack.Last = offset, offset
			acks = append(acks, ack)
		}
	}
	if _, err := r.Acknowledge(1, acks); err != nil {
		r.Fatal(err)
	}
	return len(acks)
}

// untilIdle repeats round until some of them in a row have changed nothing.
func (r *waitingRig) untilIdle(jobs int64, decide func(offset int64, attempt int16) Ack) {
	r.Helper()
	for idle := 0; idle < 3; idle++ {
		sequence, next := r.sequence, r.next
		if r.round(jobs, decide) > 0 || r.sequence != sequence || r.next != next {
			idle = 0
		}
	}
}

// postponeOdd leaves every second job waiting, each until another time.
func postponeOdd(offset int64, _ int16) Ack {
	if offset%2 == 0 {
		return Ack{Type: Accept}
	}
	return Ack{Type: Postpone, DelayMillis: hour + offset*7919%60_000}
}

func (r *waitingRig) expectStatus(waiting, backedOff, lost int64) {
	r.Helper()
	if s := r.Status(r.now, r.end); s.Waiting != waiting || s.BackedOff != backedOff || s.Lost != lost || s.InFlight != 0 {
		r.Fatalf("%+v, want %d waiting, %d backed off and %d lost", s, waiting, backedOff, lost)
	}
}

func TestWaitingJobsHoldUpNoOthers(t *testing.T) {
	const waiting = 300_000
	r := newWaitingRig(t, nil)
	r.end, r.batchSize = 2*waiting, 100
	random, due := rand.New(rand.NewPCG(1, 2)), make([]int64, r.end)
	r.untilIdle(200, func(offset int64, _ int16) Ack {
		if r.storedBytes > 8<<10 {
			t.Fatalf("a store of %d bytes at offset %d", r.storedBytes, offset)
		}
		if offset%2 == 0 {
			return Ack{Type: Accept}
		}
		due[offset] = r.now + hour + random.Int64N(60_000)
		return Ack{Type: []AckType{Postpone, Release}[offset/2%2], DelayMillis: due[offset] - r.now}
	})
	r.failOver()
	r.expectStatus(0, waiting, 0)
	if t.Logf("%d bytes in %d pages", r.waiting.bytes, len(r.pages)); r.Start() != 1 || r.NextMillis() < r.now+hour || r.NextMillis() > r.now+hour+100 {
		t.Fatalf("start %d, timer in %d ms", r.Start(), r.NextMillis()-r.now)
	}
	r.now += hour
	var done int64
	for range 3 {
		r.now += 20_000
		ready := r.Status(r.now, r.end).Waiting
		r.untilIdle(500, func(offset int64, attempt int16) Ack {
			if due[offset] == 0 || due[offset] > r.now || int64(attempt) != 1+offset/2%2 {
				t.Fatalf("attempt %d of offset %d, which is due in %d ms", attempt, offset, due[offset]-r.now)
			}
			due[offset] = 0
			ready--
			done++
			return Ack{Type: Accept}
		})
		r.failOver()
		r.expectStatus(ready, waiting-done, 0)
	}
	if done != waiting || len(r.pages) > 0 || r.snapshot[0] != snapshotVersion {
		t.Errorf("%d jobs are done, and %d pages are left", done, len(r.pages))
	}
}

func TestJobsThatArePostponedForeverStarveNoOthers(t *testing.T) {
	for _, stuck := range []int64{1, 50, 5000} {
		r := newWaitingRig(t, nil)
		r.end = stuck + 1000
		runs := map[int64]int{}
		for range 3*stuck + 3000 {
			r.now += 5000 // slow jobs must not cut short the turn of new ones
			r.round(1, func(offset int64, attempt int16) Ack {
				if runs[offset]++; offset < stuck && attempt == 1 {
					return Ack{Type: Postpone, DelayMillis: 1}
				}
				return Ack{Type: Accept}
			})
		}
		r.now += 2
		if r.expectStatus(stuck, 0, 0); int64(len(runs)) != r.end || runs[0] < 2 || runs[stuck/2] < 2 {
			t.Errorf("with %d stuck jobs, %d have run; the first %d times", stuck, len(runs), runs[0])
		}
	}
}

func TestUnreadableNewJobHoldsUpNoDueOnes(t *testing.T) {
	r := parkedRig(t, 2000)
	r.now += 2 * hour
	r.round(roundJobsMax, func(int64, int16) Ack { return Ack{Type: Accept} })
	r.store()
	if offset, _ := r.Want(0, 3000); offset != 2000 {
		t.Fatalf("offset %d comes before the new jobs", offset)
	}
	r.Tick(r.now + stallMillisMax)
	if offset, _ := r.Want(0, 3000); offset >= 2000 {
		t.Fatalf("offset %d still comes before the due jobs", offset)
	}
}

// keyedCheck fails the test if a job overtakes one of its key. It postpones the first job of key 1 while stuck is set.
type keyedCheck struct {
	*waitingRig
	last     map[uint64]int64
	accepted int64
	stuck    bool
}

// newKeyedCheck has 2,000 jobs, of which every second has key 1. It returns when only those are left.
func newKeyedCheck(t *testing.T) *keyedCheck {
	k := &keyedCheck{last: map[uint64]int64{}, stuck: true}
	k.waitingRig = newWaitingRig(t, func(offset int64) uint64 {
		if offset%2 == 0 {
			return 1
		}
		return uint64(2 + offset%501)
	})
	k.end, k.settings.RecordLocks = 2000, 200
	k.Configure(k.now, k.settings)
	k.untilIdle(100, k.decide)
	k.expectStatus(k.end/2-1, 1, 0)
	return k
}

func (k *keyedCheck) decide(offset int64, _ int16) Ack {
	key := k.keyOf(offset)
	if last, found := k.last[key]; found && last >= offset || key == 1 && k.stuck && offset > 0 {
		k.Fatalf("offset %d is out of order", offset)
	}
	if key == 1 && k.stuck {
		return Ack{Type: Postpone, DelayMillis: hour}
	}
	k.last[key] = offset
	k.accepted++
	return Ack{Type: Accept}
}

func TestFollowersOfAWaitingJobHoldUpNoOtherKeys(t *testing.T) {
	for name, c := range map[string]struct {
		disturb func(*keyedCheck)
		lost    int64
	}{
		"failover":  {func(k *keyedCheck) { k.failOver() }, 0},
		"retention": {func(k *keyedCheck) { k.Trim(10) }, 5},
		"mirror": {func(k *keyedCheck) {
			p, err := k.Progress().Partition(-1)
			if err != nil {
				k.Fatal(err)
			}
			p.ParkImported()
			k.adopt(p)
		}, 0},
		"full": {func(k *keyedCheck) {
			k.RefuseWaiting(true)
			k.end *= 2
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			k := newKeyedCheck(t)
			c.disturb(k)
			if c.lost == 0 {
				k.untilIdle(100, k.decide)
				k.now += hour
			}
			k.stuck = false
			k.untilIdle(100, k.decide)
			if k.expectStatus(0, 0, c.lost); k.accepted != k.end-c.lost {
				t.Errorf("%d jobs were accepted", k.accepted)
			}
		})
	}
}

func TestParkedJobsFollowChangedSettings(t *testing.T) {
	accept := func(int64, int16) Ack { return Ack{Type: Accept} }
	k := newKeyedCheck(t)
	k.settings.Ordered = false
	k.Configure(k.now, k.settings)
	k.untilIdle(100, accept)
	k.expectStatus(0, 1, 0)

	r := newWaitingRig(t, nil)
	r.end, r.keyOf = 5000, func(offset int64) uint64 { return uint64(1 + offset%5000) }
	r.untilIdle(100, func(int64, int16) Ack { return Ack{Type: Release} })
	r.end, r.settings.Ordered = 5010, true
	r.Configure(r.now, r.settings)
	r.untilIdle(100, accept)
	r.expectStatus(10, 5000, 0) // the new jobs have the keys of waiting ones
	if r.waiting.unkeyed > 0 {
		t.Errorf("%d keys are still unknown", r.waiting.unkeyed)
	}

	r.now += hour
	r.settings.DeliveryLimit, r.settings.DeadLetters = 1, false
	r.Configure(r.now, r.settings)
	r.untilIdle(100, accept)
	if r.expectStatus(0, 0, 0); r.Counts.Exhausted != 5000 || r.Counts.Accepted != 10 {
		t.Errorf("after the limit was lowered: %+v", r.Counts)
	}
}

func parkedRig(t *testing.T, end int64) *waitingRig {
	r := newWaitingRig(t, nil)
	r.end = end
	r.untilIdle(200, postponeOdd)
	return r
}

func TestParkedJobsAreUnfinished(t *testing.T) {
	r := parkedRig(t, 10_000)
	if got, _ := r.Redrive(Redrive{Offsets: []int64{4001}}, 0, r.end); got.Revived != 0 || r.Job(r.now, 0, 4001).State != JobBackedOff {
		t.Errorf("re-drive: %+v; the job is %+v", got, r.Job(r.now, 0, 4001))
	}
	summary, err := Restore(r.snapshot)
	if err != nil || summary.Status(r.now, r.end) != r.Status(r.now, r.end) || summary.NeedsWaitingPages(r.now, 1) ||
		!summary.NeedsWaitingPages(r.now, 2) || !summary.NeedsWaitingPages(r.now+hour+30_000, 0) {
		t.Errorf("the snapshot alone: %+v, %v", summary.Status(r.now, r.end), err)
	}
	r.Trim(1000)
	r.Truncate(9000)
	r.store()
	r.failOver()
	r.expectStatus(1000, 4000, 1000)
}

func TestLostPageRepeatsJobsAndLosesNone(t *testing.T) {
	for name, damage := range map[string]func(pages map[int64][]byte){
		"missing":   func(pages map[int64][]byte) { delete(pages, 3) },
		"malformed": func(pages map[int64][]byte) { pages[3] = []byte{0xff} },
		"twice":     func(pages map[int64][]byte) { pages[999] = pages[3] },
	} {
		r := parkedRig(t, 10_000)
		damage(r.pages)
		if r.failOver(); !r.WaitingRepaired() {
			t.Errorf("%s: the repair is not reported", name)
		}
		r.store()
		if r.failOver(); len(r.WaitingChanges()) > 0 {
			t.Errorf("%s: the repair was not stored", name)
		}
		r.now += 2 * hour
		var odd int64
		r.untilIdle(500, func(offset int64, _ int16) Ack {
			odd += offset % 2
			return Ack{Type: Accept}
		})
		if odd != 5000 {
			t.Errorf("%s: %d of the waiting jobs ran", name, odd)
		}
	}
}

func TestLoadRemovesObsoletePages(t *testing.T) {
	r := parkedRig(t, 10_000)
	before := maps.Clone(r.pages)
	r.Trim(8000)
	r.store()
	want := maps.Clone(r.pages)
	maps.Copy(before, want)
	r.pages = before
	r.failOver()
	r.expectStatus(0, 1000, 4000)
	if repaired, dirty := r.WaitingRepaired(), r.Dirty(); repaired || !dirty {
		t.Errorf("repaired: %t, asks for a store: %t", repaired, dirty)
	}
	if r.store(); !reflect.DeepEqual(r.pages, want) {
		t.Errorf("%d pages are stored, want %d", len(r.pages), len(want))
	}
}

func TestWaitingJobsAreBounded(t *testing.T) {
	r := newWaitingRig(t, nil)
	r.end = 20_000
	r.RefuseWaiting(true)
	r.untilIdle(200, postponeOdd)
	if s := r.Status(r.now, 0); s.BackedOff != 2000 || len(r.pages) > 0 {
		t.Errorf("with full pages: %+v", s)
	}

	r = newWaitingRig(t, nil)
	for offset, ok := r.Want(0, r.end); ok; offset, ok = r.Want(0, r.end) { // no store commits
		r.Acquire(offset, &Batch{First: offset, Last: offset + 99}, &Request{Holder: 1, Records: 100}, nil)
		for at := offset; at < offset+100; at++ {
			r.Acknowledge(1, []Ack{{First: at, Last: at, Type: Postpone, DelayMillis: hour + at%2}})
		}
		if pages := len(r.WaitingChanges()); pages > unstoredPagesMax+10 {
			t.Fatalf("%d pages wait for a store", pages)
		}
	}
}

// A store that exceeds a batch of the offsets topic can be cut by a crash, after which finished jobs run again.
func TestStoreOfScatteredJobsStaysSmall(t *testing.T) {
	r := newWaitingRig(t, nil)
	r.end, r.batchSize = 400_000, 100
	r.untilIdle(2000, func(offset int64, _ int16) Ack {
		if offset%200 == 0 {
			return Ack{Type: Postpone, DelayMillis: 1000}
		}
		return Ack{Type: Postpone, DelayMillis: hour + offset*7919%60_000}
	})
	r.now += 1000
	var acks []Ack
	for range 20 { // workers hold all due jobs, and postpone them together
		for _, a := range r.fetch(Request{Records: 2000}) {
			acks = append(acks, Ack{First: a.First, Last: a.Last, Type: Postpone, DelayMillis: hour})
		}
	}
	slices.SortFunc(acks, func(a, b Ack) int { return cmp.Compare(a.First, b.First) })
	if _, err := r.Acknowledge(1, acks); err != nil || len(acks) != 2000 {
		t.Fatalf("%d jobs were due: %v", len(acks), err)
	}
	for _, millis := range []int64{0, hour + 100} {
		r.Tick(r.now + millis)
		for range 20 {
			for range 10 {
				r.Want(r.end-1, r.end)
			}
			if r.store(); r.storedBytes > 320<<10 {
				t.Fatalf("a store of %d bytes", r.storedBytes)
			}
		}
		if millis == 0 && r.unfinished > unparkedMax {
			t.Fatalf("%d jobs were not parked", r.unfinished)
		}
	}
}

func TestLearningKeysWithFullPagesIsBounded(t *testing.T) {
	r := newWaitingRig(t, nil)
	r.end, r.settings.RecordLocks = 3000, 100
	r.keyOf = func(offset int64) uint64 { return uint64(1 + offset%7) }
	r.Configure(r.now, r.settings)
	r.untilIdle(100, func(int64, int16) Ack { return Ack{Type: Release} })
	r.end, r.settings.Ordered = 3500, true
	r.Configure(r.now, r.settings)
	var accepted int64
	last := map[uint64]int64{}
	accept := func(offset int64, _ int16) Ack {
		if offset < last[r.keyOf(offset)] {
			t.Fatalf("offset %d is out of order", offset)
		}
		last[r.keyOf(offset)] = offset
		accepted++
		return Ack{Type: Accept}
	}
	r.RefuseWaiting(true)
	if r.untilIdle(100, accept); r.unfinished > 3*r.settings.RecordLocks {
		t.Errorf("%d jobs are in the snapshot", r.unfinished)
	}
	r.now += hour
	if r.untilIdle(100, accept); accepted != r.end {
		t.Errorf("%d jobs were accepted: %+v", accepted, r.Status(r.now, r.end))
	}
}

func TestMirrorCopiesParkedJobs(t *testing.T) {
	r := parkedRig(t, 100_000)
	imported := func() *Partition {
		text, err := json.Marshal(r.Progress())
		var progress Progress
		var old struct{ Unfinished []Jobs }
		if err != nil || json.Unmarshal(text, &progress) != nil || json.Unmarshal(text, &old) != nil || len(text) > 600_000 {
			t.Fatalf("%d bytes: %v", len(text), err)
		}
		if !slices.Equal(old.Unfinished, []Jobs{{First: r.Start(), Last: r.end - 1}}) {
			t.Errorf("an older release reads %d ranges", len(old.Unfinished))
		}
		p, err := progress.Partition(-1)
		if err != nil {
			t.Fatal(err)
		}
		p.ParkImported()
		if snapshot, _ := p.Snapshot(); len(snapshot) > 100 || !reflect.DeepEqual(p.Progress().Unfinished, r.Progress().Unfinished) {
			t.Fatalf("the copy differs, or has a snapshot of %d bytes", len(snapshot))
		}
		return p
	}
	before := imported().WaitingPages()
	r.Trim(777)
	changed := slices.DeleteFunc(imported().WaitingPages(), func(page WaitingPage) bool {
		return slices.ContainsFunc(before, func(old WaitingPage) bool { return reflect.DeepEqual(old, page) })
	})
	if len(changed) > 2 {
		t.Errorf("%d of %d pages have changed", len(changed), len(before))
	}
}

func TestKeyHashIsStable(t *testing.T) {
	if got := fmt.Sprintf("%x", HashKey([]byte("a"))); got != "af63dc4c8601ec8c" {
		t.Error(got)
	}
}

func FuzzRestoreWaiting(f *testing.F) {
	r := newWaitingRig(f, func(offset int64) uint64 { return uint64(offset % 3) })
	r.end, r.settings.RecordLocks = 20, 8
	r.untilIdle(5, postponeOdd)
	f.Add(r.snapshot, r.pages[0])
	f.Add(r.snapshot, r.pages[0][:7])
	f.Fuzz(func(t *testing.T, snapshot, page []byte) {
		p, err := Restore(snapshot)
		if err != nil {
			return
		}
		p.RestoreWaiting([]WaitingPage{{Data: page}})
		encoded, _ := p.Snapshot()
		again, err := Restore(encoded)
		if err != nil {
			t.Fatal(err)
		}
		if again.RestoreWaiting(p.WaitingPages()); len(again.WaitingChanges()) > 0 || again.Status(0, 0) != p.Status(0, 0) {
			t.Fatalf("%+v became %+v", p.Status(0, 0), again.Status(0, 0))
		}
	})
}

// BenchmarkPostponement is one job that is resumed and postponed again, with its stores.
func BenchmarkPostponement(b *testing.B) {
	for _, waiting := range []int64{5000, 50_000, 500_000} {
		b.Run(fmt.Sprint(waiting), func(b *testing.B) {
			r := newWaitingRig(b, nil)
			r.end = 2 * waiting
			r.untilIdle(200, postponeOdd)
			r.now += 2 * hour
			var bytes int
			for b.Loop() {
				r.now += 1000
				r.round(1, func(int64, int16) Ack { return Ack{Type: Postpone, DelayMillis: 1} })
				bytes += r.storedBytes
			}
			b.ReportMetric(float64(bytes)/float64(b.N), "stored-B/op")
		})
	}
}
