package share

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
)

// keeper is a rig without a dead-letter topic, and the pages that its coordinator has.
type keeper struct {
	*rig
	stored map[int64][]byte
}

func newKeeper(t *testing.T) keeper {
	r := newRig(t, func(s *Settings) { s.DeadLetters = false })
	r.KeepDead = true
	return keeper{r, map[int64][]byte{}}
}

// store returns the bytes of the pages that it has written.
func (k keeper) store() (bytes int) {
	for _, page := range k.DeadChanges() {
		k.stored[page.ID] = page.Data
		if page.Data == nil {
			delete(k.stored, page.ID)
		}
		bytes += len(page.Data)
	}
	k.Commit(k.sequence)
	return bytes
}

func (k keeper) failOver() {
	k.Helper()
	k.store()
	snapshot, _ := k.Snapshot()
	p, err := Restore(snapshot)
	p.RestoreMarks(k.Marks())
	var pages []DeadPage
	for id, data := range k.stored {
		pages = append(pages, DeadPage{id, data})
	}
	if err = errors.Join(err, p.RestoreDead(pages)); err != nil {
		k.Fatal(err)
	}
	p.KeepDead = true
	p.Configure(k.now, k.settings)
	k.Partition = p
}

// settle takes one job and acknowledges it.
func (k keeper) settle(kind AckType, reason string) int64 {
	k.Helper()
	k.store()
	offset := k.fetch(Request{Records: 1, Exact: true})[0].First
	if _, err := k.Acknowledge(1, []Ack{{First: offset, Last: offset, Type: kind, Reason: reason}}); err != nil {
		k.Fatal(err)
	}
	return offset
}

func (k keeper) listed() (offsets []int64) {
	for from, more := int64(0), true; more; {
		list := k.ListDead(from, 100)
		for _, r := range list.Ranges {
			for offset := r.First; offset <= r.Last; offset++ {
				offsets = append(offsets, offset)
			}
			from = r.Last + 1
		}
		more = list.More
	}
	return offsets
}

func TestDeadJobsKeepTheirCauseAndAttempts(t *testing.T) {
	k := newKeeper(t)
	k.settle(Reject, "malformed")
	for range 5 {
		k.settle(Release, "no server")
	}
	k.failOver()
	want := []DeadRange{{0, 0, 1, "rejected", "malformed", 0}, {1, 1, 5, "exhausted", "no server", 0}}
	if got := k.ListDead(0, 10).Ranges; !slices.Equal(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
	const layout = "00020212126d616c666f726d656400020a14126e6f20736572766572"
	if got := hex.EncodeToString(k.stored[0]); got != layout {
		t.Errorf("the page is stored as %s", got)
	}
}

func TestJobsThatWaitForADeadLetterAreKeptIfTheTopicIsUnset(t *testing.T) {
	k := newKeeper(t)
	settings := k.settings
	settings.DeadLetters = true
	k.Configure(k.now, settings)
	k.settle(Reject, "")
	k.settle(Reject, "")
	k.store()
	k.Archived(k.Letters(1))
	settings.DeadLetters = false
	k.Configure(k.now, settings)
	if got := k.listed(); !slices.Equal(got, []int64{1}) {
		t.Errorf("kept %v, want only the job that has no letter", got)
	}
}

func TestOldReasonsGiveWayBeforeJobs(t *testing.T) {
	const jobs = 3000
	k := newKeeper(t)
	for i := range jobs {
		k.settle(Reject, fmt.Sprint(strings.Repeat("x", 200), i))
		if written := k.store(); written > 4*deadPageBytesMax {
			t.Fatalf("the death of job %d writes %d bytes", i, written)
		}
	}
	k.failOver()
	ranges := k.ListDead(0, jobs).Ranges
	if len(k.listed()) != jobs || k.kept.reasonBytes > deadReasonBytesMax || ranges[0].Reason != "" || ranges[len(ranges)-1].Reason == "" {
		t.Errorf("%d jobs with %d bytes of reasons, from %+v to %+v", len(k.listed()), k.kept.reasonBytes, ranges[0], ranges[len(ranges)-1])
	}
	for k.LimitDead(1000); k.Dirty(); k.LimitDead(1000) {
		k.store()
	}
	if len(k.listed()) != jobs || k.kept.bytes > 1000 {
		t.Errorf("%d jobs in %d bytes, although the reasons could have made room", len(k.listed()), k.kept.bytes)
	}
	k.store()
	k.settle(Accept, "")
	if written := k.store(); written != 0 {
		t.Errorf("an accepted job writes %d bytes of dead jobs", written)
	}
}

// scatter keeps count dead jobs that are step offsets apart, after those that the queue has.
func (k keeper) scatter(count int, step int64) (offsets []int64) {
	var runs []run
	for range count {
		runs = append(runs, run{k.next, k.next, attributes{state: archiving, count: 1, cause: Rejected}})
		offsets = append(offsets, k.next)
		k.next += step
	}
	k.replaceDeadPages(len(k.kept.pages), len(k.kept.pages), runs, false)
	return offsets
}

func TestAMillionScatteredDeadJobsAreKeptExactly(t *testing.T) {
	const jobs = 1_000_000
	k := newKeeper(t)
	k.end = math.MaxInt32
	for range jobs / 250 { // as full as a split leaves a page
		k.scatter(250, 100)
	}
	k.settle(Reject, "")
	if k.kept.jobs != jobs+1 || k.TakeMixedIn() != 0 {
		t.Errorf("%d jobs are kept in %d bytes", k.kept.jobs, k.kept.bytes)
	}
}

func TestNoDeadJobIsLostAtTheLimit(t *testing.T) {
	k := newKeeper(t)
	sparse := k.scatter(500, 50)
	dense := k.scatter(4000, 2)
	const bytesMax = 8000
	k.LimitDead(bytesMax)
	added := k.TakeMixedIn()
	k.failOver()
	listed := k.listed()
	if k.kept.bytes > bytesMax || added == 0 || int(added) != len(listed)-len(sparse)-len(dense) {
		t.Errorf("%d offsets are listed in %d bytes, and %d were added", len(listed), k.kept.bytes, added)
	}
	if !slices.Equal(listed[:len(sparse)], sparse) {
		t.Error("sparse jobs were merged although dense ones could make room")
	}
	if r := k.ListDead(dense[0], 1).Ranges[0]; r.Cause != "mixed" {
		t.Errorf("a merged range is listed as %+v", r)
	}
	k.LimitDead(1)
	for _, offset := range slices.Concat(sparse, dense) {
		if k.kept.finder()(offset) == nil {
			t.Fatalf("job %d is lost", offset)
		}
	}
}

func TestBulkChangesFitIntoOneStore(t *testing.T) {
	const pages = 400
	for name, step := range map[string]func(k keeper, rest *[]int64) (done bool){
		"re-drive": func(k keeper, rest *[]int64) bool {
			result, _ := k.Redrive(Redrive{Offsets: *rest, Kept: true}, 0, k.end)
			*rest = (*rest)[result.Revived:]
			return len(*rest) == 0
		},
		"repack": func(k keeper, _ *[]int64) bool {
			k.LimitDead(pages * 250)
			return k.kept.bytes <= pages*250
		},
	} {
		k := newKeeper(t)
		k.CompleteDeadList()
		var oneOfEach []int64
		for range pages {
			oneOfEach = append(oneOfEach, k.scatter(450, 2)[0])
		}
		k.store()
		for stores, done := 0, false; !done; stores++ {
			step(k, &oneOfEach)
			done = step(k, &oneOfEach) // a second call gets no more room
			if written := k.store(); written > bulkPagesMax*deadPageBytesMax || stores > pages {
				t.Fatalf("%s: store %d has %d bytes", name, stores, written)
			}
		}
		if jobs := k.kept.jobs + k.unfinished; jobs != pages*450 || k.TakeMixedIn() != 0 {
			t.Errorf("%s: %d jobs are left", name, jobs)
		}
	}
}

func TestJobDiesWithinAMixedRange(t *testing.T) {
	k := newKeeper(t)
	for range 3 {
		k.settle(Reject, "")
	}
	k.Redrive(Redrive{Offsets: []int64{1}, Kept: true}, 0, k.end)
	k.LimitDead(1)
	k.settle(Reject, "again")
	k.failOver()
	want := []DeadRange{{0, 2, 0, "mixed", "", 0}}
	if got := k.ListDead(0, 10).Ranges; !slices.Equal(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestRestoredDeadJobsAreRepairedOrRejected(t *testing.T) {
	page := func(id, first, last int64) DeadPage {
		return newDeadPage(id, []run{{first, last, attributes{state: archiving, cause: Rejected}}}, false).DeadPage
	}
	p := New(20, -1)
	p.runs = []run{{first: 3, last: 3}}
	if err := p.RestoreDead([]DeadPage{page(1, 5, 30), page(0, 0, 9)}); err != nil {
		t.Fatal(err)
	}
	want := []DeadRange{{0, 2, 0, "rejected", "", 0}, {4, 19, 0, "rejected", "", 0}}
	if got := p.ListDead(0, math.MaxInt).Ranges; !slices.Equal(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
	if err := New(20, -1).RestoreDead([]DeadPage{{0, page(0, 0, 9).Data[:3]}}); !errors.Is(err, ErrSnapshot) {
		t.Errorf("a truncated page: %v", err)
	}
}

// A mirror or a repair can give a page's id to the jobs beside it, and the bitmap of both can exceed the size of a page.
func TestPackedPageWithItsEarlierFormLoads(t *testing.T) {
	const jobs, span = 1500, 8 * 1500
	packedFrom := func(first int64) DeadPage {
		var runs []run
		for offset := first; offset < first+span; offset += span / jobs {
			runs = append(runs, run{offset, offset, attributes{state: archiving, count: 1, cause: Rejected}})
		}
		pages := paginate(runs, true)
		if len(pages) != 1 || !pages[0].packed() {
			t.Fatalf("the jobs are in %d pages, or not packed", len(pages))
		}
		return pages[0].DeadPage
	}
	p := New(2*span, -1)
	if err := p.RestoreDead([]DeadPage{packedFrom(span).Including(packedFrom(0).Data)}); err != nil || p.deadCount() != 2*jobs {
		t.Errorf("%d dead jobs were restored: %v", p.deadCount(), err)
	}
}
