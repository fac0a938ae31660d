package tier

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"ringlog/internal/base/features"
	"ringlog/internal/tier/objstore"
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
func (a auditing) after(periods int) []features.RemoteFault {
	for range periods {
		a.pass(time.Second)
		a.auditor.step(a.t.Context(), a.now)
	}
	return a.Unreadable()
}

func (a auditing) expectFault(cause features.RemoteCause, from, to int64) {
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

func TestDamagedObjectsAreReportedUntilTheRemedyHasRun(t *testing.T) {
	flip := func(path string) error {
		data := must(os.ReadFile(path))
		data[30] ^= 1
		return os.WriteFile(path, data, 0o600)
	}
	for name, c := range map[string]struct {
		suffix string
		damage func(path string) error
		cause  features.RemoteCause
		to     int64
	}{
		"missing catalogue": {".catalogue", os.Remove, features.RemoteMissing, 8},
		"corrupt catalogue": {".catalogue", flip, features.RemoteCorrupt, 8},
		"missing segment":   {".segment", os.Remove, features.RemoteMissing, 4},
		"corrupt block":     {".segment", flip, features.RemoteCorrupt, 4},
		"truncated segment": {".segment", func(path string) error { return os.Truncate(path, 9) }, features.RemoteCorrupt, 4},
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
	a.expectFault(features.RemoteMissing, 4, 8)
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
		cause   features.RemoteCause
	}{
		{func() { r.store.Store = downStore{r.store.Store} }, outagePeriods, features.RemoteUnavailable},
		{func() { r.store.mount(t.TempDir()) }, damagePeriods, features.RemoteMissing},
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
	a.expectFault(features.RemoteOutdated, 4, 8)
	if rejection := r.take(meta.TakeoverIfComplete); rejection != "" || len(r.exported()) != 4 {
		t.Fatalf("%s, exported %v", rejection, r.exported())
	}
	a.expectFault(features.RemoteGap, 4, 8)
	r.upkeep()
	if next, err := r.readFrom(4); next != 9 || err != nil {
		t.Fatalf("read up to %d: %v", next, err)
	}
	a.expectNoFault()
}

func TestMetadataFromBeforeTheFirstUploadReportsTheRemoteRecords(t *testing.T) {
	r := newRig(t)
	a := r.restoredAfter(func() { r.withRemoteSegment() })
	a.expectFault(features.RemoteOutdated, 0, 4)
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
	a.expectFault(features.RemoteOutdated, 0, 8)
	r.take(meta.TakeoverIfComplete)
	a.expectNoFault()
}
