package tier

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"ringlog/broker/tier/objstore"
	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// auditing is a rig with an auditor for the running process.
type auditing struct {
	*rig
	auditor *auditor
}

func (r *rig) auditing() auditing {
	r.assign(r.t.Context(), []Partition{*r.round().Partition})
	return auditing{r, &auditor{Tier: r.Tier, period: time.Second}}
}

// after returns what is reported after that many periods.
func (a auditing) after(periods int) []adminwire.RemoteFault {
	for range periods {
		a.pass(time.Second)
		a.auditor.step(a.t.Context(), a.now)
	}
	return a.Unreadable()
}

func (a auditing) expectFault(cause adminwire.RemoteCause, from, to int64) {
	a.t.Helper()
	faults := a.after(outagePeriods + 1)
	if len(faults) != 1 || faults[0].Cause != cause || faults[0].From != from || faults[0].To != to || faults[0].Topic != "t" {
		a.t.Fatalf("%+v, want %s in [%d, %d)", faults, cause, from, to)
	}
}

func (a auditing) expectNoFault() {
	a.t.Helper()
	if faults := a.after(outagePeriods + 1); len(faults) > 0 {
		a.t.Fatalf("%+v", faults)
	}
}

// readFrom returns the offset after the chunk that a consumer gets.
func (r *rig) readFrom(offset int64) (int64, error) {
	chunk, err := await(r.t.Context(), r.Tier, func() (Chunk, error) { return r.Tier.Read(r.remote(), offset, blockBytes, NoScan) })
	defer chunk.Release()
	return chunk.Next, err
}

func (r *rig) withTwoRemoteSegments() *rig {
	r.withRemoteSegment().produce(4)
	r.expect(0, 8)
	return r
}

func flip(path string) error {
	data := must(os.ReadFile(path))
	data[30] ^= 1
	return os.WriteFile(path, data, 0o600)
}

func TestDamagedObjectsAreReportedUntilTheRemedyHasRun(t *testing.T) {
	for name, c := range map[string]struct {
		suffix string
		damage func(path string) error
		cause  adminwire.RemoteCause
		to     int64
	}{
		"missing catalogue": {".catalogue", os.Remove, adminwire.RemoteMissing, 8},
		"corrupt catalogue": {".catalogue", flip, adminwire.RemoteCorrupt, 8},
		"missing segment":   {".segment", os.Remove, adminwire.RemoteMissing, 4},
		"corrupt block":     {".segment", flip, adminwire.RemoteCorrupt, 4},
		"truncated segment": {".segment", func(path string) error { return os.Truncate(path, 9) }, adminwire.RemoteCorrupt, 4},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t).withTwoRemoteSegments()
			r.restart(1)
			a, path := r.auditing(), r.object(c.suffix, 0)
			a.expectNoFault()
			r.check(c.damage(path))
			if _, err := r.readFrom(0); err == nil {
				t.Fatal("the read succeeded")
			}
			a.expectFault(c.cause, 0, c.to)
			r.check(os.RemoveAll(path))
			if rejection := r.take(meta.TakeoverAcceptingLoss); rejection != "" {
				t.Fatal(rejection)
			}
			if a.expectNoFault(); len(r.suspects) > 0 {
				t.Errorf("suspects %v", r.suspects)
			}
		})
	}
}

func TestMissingSegmentIsFoundWithoutAReader(t *testing.T) {
	r := newRig(t).withTwoRemoteSegments()
	a := r.auditing()
	a.expectNoFault()
	r.check(os.Remove(r.object(".segment", 1)))
	r.now = r.now.Add(auditPause)
	a.expectFault(adminwire.RemoteMissing, 4, 8)
}

func TestMissingSegmentThatIsStillLocalIsNoFault(t *testing.T) {
	r := newRig(t).withRemoteSegment().withCopyInBothTiers()
	r.check(os.Remove(r.object(".segment", 1)))
	r.auditing().expectNoFault()
}

// downStore rejects listings.
type downStore struct{ objstore.Store }

func (downStore) List(context.Context, string) ([]objstore.Object, error) {
	return nil, errors.New("connection refused")
}

func TestOnlyALastingOutageIsReported(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	r.restart(1) // the pause after a restart is no fault
	a, right := r.auditing(), r.store.dir
	for _, outage := range []struct {
		begin   func()
		periods int
		cause   adminwire.RemoteCause
	}{
		{func() { r.store.Store = downStore{r.store.Store} }, outagePeriods, adminwire.RemoteUnavailable},
		{func() { r.store.mount(t.TempDir()) }, damagePeriods, adminwire.RemoteMissing},
	} {
		for range 2 { // short outages do not add up
			if outage.begin(); len(a.after(outage.periods)) > 0 {
				t.Fatalf("%+v", r.Unreadable())
			}
			r.store.mount(right)
			a.after(1)
		}
		outage.begin()
		a.expectFault(outage.cause, 0, 4)
		r.store.mount(right)
		a.expectNoFault()
	}
}

// restoredAfter gives the broker the metadata from before act, and leaves it its log.
func (r *rig) restoredAfter(act func()) auditing {
	backup := r.image
	r.pass(time.Minute)
	act()
	r.image = backup
	r.restart(1)
	return r.auditing()
}

func TestRestoredMetadataReadsItsRecordsAndReportsTheLaterOnes(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	a := r.restoredAfter(func() {
		r.produce(5)
		r.expect(0, 8)
	})
	if next, err := r.readFrom(0); next != 4 || err != nil {
		t.Fatalf("read up to %d: %v", next, err)
	}
	a.expectFault(adminwire.RemoteOutdated, 4, 8)
	if rejection := r.take(meta.TakeoverIfComplete); rejection != "" || len(r.exported()) != 4 {
		t.Fatalf("%s, exported %v", rejection, r.exported())
	}
	a.expectFault(adminwire.RemoteGap, 4, 8)
	r.upkeep()
	if next, err := r.readFrom(4); next != 8 || len(r.exported()) != 0 || err != nil {
		t.Fatalf("read up to %d: %v", next, err)
	}
	a.expectNoFault()
}

func TestConsumersPassAGapThatNothingFills(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	a := r.restoredAfter(func() {
		r.produce(5)
		r.expect(0, 8)
		r.check(os.Remove(r.object("04.segment", 0)))
	})
	r.take(meta.TakeoverIfComplete)
	a.expectFault(adminwire.RemoteGap, 4, 8)
	r.upkeep()
	if next, err := r.readFrom(4); next != 9 || err != nil {
		t.Fatalf("read up to %d: %v", next, err)
	}
	a.expectNoFault()
}

func TestMetadataFromBeforeTheFirstUploadReportsTheRemoteRecords(t *testing.T) {
	r := newRig(t)
	a := r.restoredAfter(func() { r.withRemoteSegment() })
	a.expectFault(adminwire.RemoteOutdated, 0, 4)
	r.take(meta.TakeoverIfComplete)
	if a.expectNoFault(); len(r.exported()) != 4 {
		t.Errorf("exported %v", r.exported())
	}
}

func TestLaterCatalogueThatLacksRecordsIsNoSubstitute(t *testing.T) {
	r := newRig(t).withTwoRemoteSegments()
	a := r.restoredAfter(func() {
		r.trim(4)
		r.expect(4, 8)
	})
	if next, err := r.readFrom(0); err == nil {
		t.Fatalf("skipped to %d", next)
	}
	a.expectFault(adminwire.RemoteOutdated, 0, 8)
	r.take(meta.TakeoverIfComplete)
	a.expectNoFault()
}

func TestCatalogueOfAnotherCopyIsNoSubstitute(t *testing.T) {
	r := newRig(t).withRemoteSegment()
	other := r.backUp()
	other.store.mount(r.copyStore())
	other.elect()
	for _, c := range []*rig{r, other} {
		c.produce(4)
		c.expect(0, 8)
	}
	r.check(r.round().commitUnchanged()) // the last commit adds no segment
	r.store.mount(other.store.dir)
	r.restart(1)
	if next, err := r.readFrom(4); err == nil {
		t.Errorf("read the other copy's records up to %d", next)
	}
	if found := must(r.salvageLog(t.Context(), r.options.Image().RemoteLog(topicID, 0))); found.complete {
		t.Error("a takeover would accept the other copy's records without --accept-loss")
	}
}

func (r *round) commitUnchanged() (err error) {
	r.remote = r.options.Image().RemoteLog(r.Topic.ID, r.ID)
	if r.segments, err = r.downloadCatalogue(r.closing, r.remote); err != nil {
		return err
	}
	return r.commit(r.closing, meta.RemoteCommit, r.next(), r.segments)
}

func TestEntryThatWasCutShortIsNoSubstitute(t *testing.T) {
	log, c := meta.RemoteLog{Nonce: 7, Segments: 2, End: 8}, catalogue{{Next: 4}, {Nonce: 7, Base: 4, Next: 8}}
	if !c.replaces(log) || slices.Concat(c.below(2), c[1:]).replaces(log) {
		t.Error("only the whole entries replace the catalogue")
	}
}

func TestCorruptionIsReportedAfterARestart(t *testing.T) {
	for name, remedy := range map[string]func(r *rig, path string){
		"restore": func(r *rig, path string) { r.check(flip(path)) },
		"trim":    func(r *rig, _ string) { r.trim(4) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t).withTwoRemoteSegments()
			path := r.object(".segment", 0)
			r.check(flip(path))
			must(r.Verify(t.Context(), topicID, 0, 0, time.Now().Add(time.Hour)))
			r.auditing().expectFault(adminwire.RemoteCorrupt, 0, 4)
			r.upkeep()
			r.restart(1)
			a := r.auditing()
			a.expectFault(adminwire.RemoteCorrupt, 0, 4)
			if note := must(os.ReadFile(path + ".corrupt-0")); len(note) != frameBytes {
				t.Errorf("note %x", note)
			}
			remedy(r, path)
			a.expectNoFault()
			if r.upkeep(); len(must(r.store.List(t.Context(), r.prefix(r.remote())))) != int(r.remote().Segments)+1 {
				t.Errorf("objects %v", r.objects())
			}
		})
	}
}

func TestNoteFormatIsStable(t *testing.T) {
	const fixture = "testdata/note-1"
	r := newRig(t).withRemoteSegment()
	segmentKey := r.segmentKey(r.remote(), segment{Version: 2, Nonce: 3, Base: 4})
	r.putNote(t.Context(), segmentKey, 5)
	written := must(os.ReadFile(filepath.Join(r.store.dir, noteKey(segmentKey, 5))))
	if *rewrite {
		path := filepath.Join(fixture, noteKey(segmentKey, 5))
		r.check(os.MkdirAll(filepath.Dir(path), 0o755))
		r.check(os.WriteFile(path, written, 0o644))
	}
	r.store.mount(must(filepath.Abs(fixture)))
	object := must(r.store.List(t.Context(), "c/"))[0]
	key, offset, ok := parseNote(object)
	if !ok || key != segmentKey || offset != 5 || object.Key != noteKey(key, 5) || !slices.Equal(written, must(os.ReadFile(filepath.Join(fixture, object.Key)))) {
		t.Errorf("%s differs from %s with %x", object.Key, noteKey(segmentKey, 5), written)
	}
}

func TestAuditsOfManyFailingPartitionsAreBounded(t *testing.T) {
	const partitions = 10 * auditsMax
	for _, fault := range []*adminwire.RemoteFault{nil, {}} {
		targets, audits, seen := map[partitionKey]auditTarget{}, map[partitionKey]*audit{}, map[partitionKey]bool{}
		for i := range int32(partitions) {
			targets[partitionKey{partition: i}], audits[partitionKey{partition: i}] = auditTarget{failing: true}, new(audit)
		}
		targets[partitionKey{}] = auditTarget{suspects: map[objectID]int64{{}: 0}}
		for step := range int64(11) {
			now := time.Unix(step, 0)
			due := dueAudits(targets, audits, 2*time.Second, now)
			if len(due) > auditsMax || step%2 == 0 && !slices.Contains(due, partitionKey{}) {
				t.Fatalf("step %d checks %v", step, due)
			}
			for _, key := range due {
				seen[key], audits[key].tried = true, now
				audits[key].note(fault, now)
			}
		}
		if want := map[bool]int{true: partitions, false: auditsMax}[fault == nil]; len(seen) != want {
			t.Errorf("checked %d partitions, want %d", len(seen), want)
		}
	}
}
