package share

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func newLister(t *testing.T, letters bool) keeper {
	k := keeper{newRig(t, func(s *Settings) { s.DeadLetters, s.DeliveryLimit = letters, 2 }), map[int64][]byte{}}
	k.KeepDead = true
	k.CompleteDeadList()
	return k
}

// listedJobs sums the ranges of the list.
func (k keeper) listedJobs() (jobs int64) {
	for _, r := range k.ListDead(0, math.MaxInt).Ranges {
		jobs += r.Jobs()
	}
	return jobs
}

// replace continues with a state that a coordinator has built.
func (k keeper) replace(p *Partition) {
	clear(k.stored)
	for _, page := range p.DeadPages() {
		k.stored[page.ID] = page.Data
	}
	p.kept.changes, p.settings = nil, k.settings
	k.Partition = p
	k.failOver()
}

// deadModel is the truth about the dead jobs of a keeper.
type deadModel struct {
	keeper
	random         *rand.Rand
	dead           map[int64]bool
	start, removed int64
	packed         bool
}

func (m *deadModel) drop(gone func(offset int64) bool) (count int64) {
	before := len(m.dead)
	maps.DeleteFunc(m.dead, func(offset int64, _ bool) bool { return gone(offset) })
	return int64(before - len(m.dead))
}

func (m *deadModel) writeLetters() {
	m.store()
	m.Archived(m.Letters(math.MaxInt))
}

func (m *deadModel) work(kind AckType) {
	reason := ""
	if kind != Accept && m.random.IntN(4) == 0 {
		reason = fmt.Sprint("reason ", m.random.IntN(50))
	}
	exhausted := m.Counts.Exhausted
	if offset := m.settle(kind, reason); kind == Reject || m.Counts.Exhausted > exhausted {
		m.dead[offset] = true
	}
}

// redrive sends some offsets, dead or not, as the list, a letter or --from would.
func (m *deadModel) redrive() {
	request := []Redrive{{Kept: true}, {Once: true}, {}}[m.random.IntN(3)]
	request.LettersStuck = true
	var want int
	for offset := m.start + m.random.Int64N(m.next-m.start+1); offset < m.next && len(request.Offsets) < 5; offset += 1 + m.random.Int64N(3) {
		request.Offsets = append(request.Offsets, offset)
		if m.dead[offset] || !request.Kept && !request.Once && runAt(m.runs, offset) == nil {
			want++
		}
		delete(m.dead, offset)
	}
	if result, _ := m.Redrive(request, m.start, m.end); result.Revived != want {
		m.Fatalf("%+v revives %d jobs, want %d", request, result.Revived, want)
	}
}

func (m *deadModel) step() {
	somewhere := func() int64 { return max(m.next-m.random.Int64N(100), m.start) }
	switch n := m.random.IntN(1000); {
	case n < 400:
		m.work(Reject)
	case n < 780:
		m.work(Accept)
	case n < 860:
		m.work(Release)
	case n < 900:
		m.redrive()
	case n < 950:
		m.writeLetters()
	case n < 960: // the record was compacted away, or is corrupt
		offset, corrupt := somewhere(), m.random.IntN(2) == 0
		m.Redrive(Redrive{Offsets: []int64{offset}, Kept: true, Found: map[int64]uint32{offset: 0}, Unreadable: corrupt}, m.start, m.end)
		m.removed += m.drop(func(dead int64) bool { return dead == offset && !corrupt })
	case n < 965:
		m.start = min(m.start+m.random.Int64N(60), m.next)
		m.Trim(m.start)
		m.removed += m.drop(func(offset int64) bool { return offset < m.start })
	case n < 968:
		end := somewhere()
		m.Truncate(end)
		m.drop(func(offset int64) bool { return offset >= end })
	case n < 969:
		offset := somewhere()
		m.replace(Reset(offset, -1, m.Marks(), m.DeadPages()))
		m.drop(func(dead int64) bool { return dead >= offset })
		m.removed = 0
	case n < 972: // a mirror runs the jobs again that wait for their letters
		m.drop(func(offset int64) bool { return runAt(m.runs, offset) != nil })
		var copied Progress
		encoded, _ := json.Marshal(m.Progress().Within(m.end, m.settings.DeliveryLimit))
		_ = json.Unmarshal(encoded, &copied)
		p, err := copied.Partition(-1)
		if err != nil {
			m.Fatal(err)
		}
		m.replace(p)
	case n < 977:
		settings := m.settings
		settings.DeadLetters = !settings.DeadLetters
		m.Configure(m.now, settings)
	case n < 985: // room for the bitmaps
		m.LimitDead(64*len(m.kept.pages) + 100 + int(m.next-m.start)/2)
		m.packed = m.packed || slices.ContainsFunc(m.DeadPages(), DeadPage.packed)
	default:
		m.failOver()
	}
}

func TestDeadCountEqualsListEqualsTruth(t *testing.T) {
	for seed := range uint64(4) {
		m := deadModel{keeper: newLister(t, seed%2 == 0), random: rand.New(rand.NewPCG(seed, 7)), dead: map[int64]bool{}}
		for step := range 4000 {
			m.step()
			if s := m.Status(0, 0); s.Dead != int64(len(m.dead)) || s.DeadRemoved != m.removed || s.DeadUnlisted != 0 {
				t.Fatalf("seed %d, step %d: %+v, want %d dead and %d removed", seed, step, s, len(m.dead), m.removed)
			}
			if step%20 != 0 {
				continue
			}
			if got, want := m.listed(), slices.Sorted(maps.Keys(m.dead)); !slices.Equal(got, want) {
				t.Fatalf("seed %d, step %d: the list has %d jobs, want %d", seed, step, len(got), len(want))
			}
			offset := m.start + m.random.Int64N(m.next-m.start+1)
			if job := m.Job(m.now, m.start, offset); (job.State == JobDead) != m.dead[offset] {
				t.Fatalf("seed %d, step %d: job %d is %+v", seed, step, offset, job)
			}
		}
		if !m.packed {
			t.Errorf("seed %d has packed no page", seed)
		}
	}
}

// rejectSome finishes 200 jobs at a time, except one that stays locked until the next round, and returns the rejected ones.
func (k keeper) rejectSome(random *rand.Rand, count int, afterRound func()) (rejected []int64) {
	for len(rejected) < count {
		var acks []Ack
		k.store() // a fetch commits
		for _, span := range k.fetch(Request{Records: 200}) {
			for offset := span.First; offset <= span.Last; offset++ {
				acks = append(acks, Ack{First: offset, Last: offset, Type: Accept})
			}
		}
		late := random.IntN(len(acks))
		for i := range acks {
			if random.IntN(2) == 0 && len(rejected) < count {
				acks[i].Type, rejected = Reject, append(rejected, acks[i].First)
			}
		}
		held := acks[late]
		for _, part := range [][]Ack{slices.Delete(acks, late, late+1), {held}} {
			if _, err := k.Acknowledge(1, joinAcks(part)); err != nil {
				k.Fatal(err)
			}
			afterRound()
			if part[0] != held && k.Status(k.now, 0).InFlight == 0 { // a failover has dropped the lock
				k.store()
				k.fetch(Request{Records: 1, Exact: true})
			}
		}
	}
	return rejected
}

func joinAcks(acks []Ack) (joined []Ack) {
	for _, a := range acks {
		if n := len(joined) - 1; n >= 0 && joined[n].Type == a.Type && joined[n].Last+1 == a.First {
			joined[n].Last = a.Last
		} else {
			joined = append(joined, a)
		}
	}
	return joined
}

func TestCountIsExactAtTheMemoryLimit(t *testing.T) {
	const jobs = 6000
	for bytesMax, exact := range map[int]bool{4 << 10: true, 512: false} {
		k, random := newLister(t, false), rand.New(rand.NewPCG(1, uint64(bytesMax)))
		rejected := k.rejectSome(random, jobs, func() {
			k.LimitDead(bytesMax)
			if random.IntN(20) == 0 {
				k.failOver()
			}
		})
		slices.Sort(rejected)
		listed := k.listed()
		if k.deadCount() != jobs || k.listedJobs() != jobs || slices.Equal(listed, rejected) != exact {
			t.Errorf("in %d bytes, %d jobs are counted and %d listed, among %d offsets", bytesMax, k.deadCount(), k.listedJobs(), len(listed))
		}
		for _, offset := range rejected {
			if _, found := slices.BinarySearch(listed, offset); !found {
				t.Fatalf("in %d bytes, job %d is lost", bytesMax, offset)
			}
		}
		for _, start := range []int64{k.next / 3, k.next} {
			k.Trim(start)
			if s := k.Status(0, 0); s.Dead+s.DeadRemoved != jobs || s.Dead != k.listedJobs() || (s.Dead == 0) != (start == k.next) {
				t.Errorf("in %d bytes, after retention up to %d: %+v", bytesMax, start, s)
			}
		}
	}
}

func TestStateWithoutItsPages(t *testing.T) {
	k := newLister(t, false)
	k.settle(Accept, "")
	k.settle(Reject, "")
	snapshot, _ := k.Snapshot()
	p, _ := Restore(snapshot)
	p.RestoreMarks(k.Marks())
	if s := p.Status(0, 0); s.Dead != 1 || s.DeadUnlisted != 0 || p.NeedsDeadPages(1) || !p.NeedsDeadPages(2) {
		t.Errorf("%+v", s)
	}
	_ = p.RestoreDead(nil)
	p.Configure(k.now, k.settings)
	if got, _ := p.Redrive(Redrive{Offsets: []int64{1}, Once: true}, 0, 2); got.Revived != 1 || p.deadCount() != 0 {
		t.Errorf("the letter of a job whose page is lost gives %+v", got)
	}
}

func TestJobStates(t *testing.T) {
	k := newLister(t, true)
	k.fetch(Request{Records: 7, Exact: true})
	acks := []Ack{{0, 1, Accept, 0, ""}, {2, 2, Reject, 0, "broken"}, {3, 3, Release, 500, ""}, {4, 5, Release, 0, ""}}
	if _, err := k.Acknowledge(1, acks); err != nil {
		t.Fatal(err)
	}
	for offset, want := range []Job{
		{State: JobRemoved}, {State: JobDone}, {State: JobDead, Attempts: 1, Cause: "rejected", Reason: "broken"},
		{State: JobBackedOff, Attempts: 1, DueMillis: k.now + 500}, {State: JobWaiting, Attempts: 1}, {State: JobWaiting, Attempts: 1, Ahead: 1},
		{State: JobInFlight, Attempts: 1}, {State: JobWaiting, Ahead: 2}, {State: JobWaiting, Ahead: 3},
	} {
		if got := k.Job(k.now, 1, int64(offset)); got != want {
			t.Errorf("job %d is %+v, want %+v", offset, got, want)
		}
	}
}

func TestJobIsRedrivenBeforeItsLetterOnlyIfThatIsStuck(t *testing.T) {
	k := newLister(t, true)
	k.settle(Reject, "")
	for _, stuck := range []bool{false, true} {
		got, _ := k.Redrive(Redrive{Offsets: []int64{0}, Kept: true, LettersStuck: stuck}, 0, k.end)
		if s := k.Status(k.now, 0); (got.Revived == 1) != stuck || s.Dead != s.DeadPending || s.Lag() != 1 {
			t.Errorf("stuck %t: %+v, %+v", stuck, got, s)
		}
	}
}

func TestDeadListFormats(t *testing.T) {
	const ledger, packed, mixed = "00000000020402120602", "01060602025555000404000001", "0622000810"
	k := newLister(t, false)
	k.next, k.ledger.exactFrom, k.ledger.removed, k.ledger.earlierUntil = 3, 2, 1, 1
	k.scatter(8, 2)
	k.replaceDeadPages(0, 1, append(k.kept.pages[0].decode(), run{19, 19, attributes{state: archiving, count: 2, cause: Exhausted}}), true)
	k.next = 20
	want := k.ListDead(0, 20).Ranges
	if got := hex.EncodeToString(k.Marks()); got != ledger {
		t.Errorf("the ledger is stored as %s", got)
	}
	k.failOver()
	if got := hex.EncodeToString(k.stored[0]); got != packed || !slices.Equal(k.ListDead(0, 20).Ranges, want) {
		t.Errorf("the packed page is stored as %s, and has %+v", got, k.ListDead(0, 20))
	}
	for size := range len(k.stored[0]) {
		if runs := (DeadPage{Data: k.stored[0][:size]}).decode(); len(runs) != 0 && len(runs) != 8 { // the first bitmap is a page too
			t.Errorf("%d bytes give %+v", size, runs)
		}
	}
	if old := k.Progress().DeadPages[0]; old.packed() || old.decode()[0] != (run{first: 3, last: 19}) {
		t.Errorf("a mirror of release 0.9.0 gets %+v", old.decode())
	}
	k.LimitDead(1)
	k.failOver()
	if got := hex.EncodeToString(k.stored[0]); got != mixed || k.deadCount() != 9 {
		t.Errorf("the mixed page is stored as %s, and has %d jobs", got, k.deadCount())
	}
}

// newLetterer has rejected three jobs below feature level 7, written their letters, and reached that level.
func newLetterer(t *testing.T) (keeper, Redrive) {
	k := keeper{newRig(t, func(s *Settings) { s.DeadLetters = true }), map[int64][]byte{}}
	for range 3 {
		k.settle(Reject, "")
	}
	k.store()
	letters := k.Letters(3)
	k.Archived(letters)
	k.CompleteDeadList()
	return k, Redrive{Offsets: []int64{0, 1, 2}, Once: true, Adopt: &Adoption{Letters: letters}}
}

func TestAdoptionListsAJobWhoseRecordIsCorrupt(t *testing.T) {
	k, request := newLetterer(t)
	request.Found, request.Unreadable = map[int64]uint32{0: 0, 1: 0, 2: 7}, true
	result, _ := k.Redrive(request, 1, k.end)
	if got := k.listed(); !slices.Equal(got, []int64{1, 2}) || !slices.Equal(result.Expired, []int64{0}) {
		t.Errorf("%v are listed after %+v", got, result)
	}
}

func TestRepeatedAdoptionWaitsOnlyForEarlierChanges(t *testing.T) {
	k, request := newLetterer(t)
	k.store()
	for _, stored := range []bool{false, false, true} {
		if stored {
			k.store()
		}
		if _, sequence := k.Redrive(request, 0, k.end); k.Committed(sequence) != stored {
			t.Errorf("stored is %t, but the response waits for %d", stored, sequence)
		}
	}
	if _, sequence := k.Redrive(Redrive{Adopt: &Adoption{Last: true}}, 0, k.end); k.Committed(sequence) {
		t.Error("the end of the adoption is not stored")
	}
}
