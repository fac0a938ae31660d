package engine

import (
	"errors"
	"strings"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
)

// What was found damaged is known after a restart, before anybody reads it or the scrubber comes by; and what is whole by
// then, because its file was brought back, is not fenced by what was known of it.
func TestDamageIsRememberedAndNotBelieved(t *testing.T) {
	for _, ends := range []string{"closed", "killed"} {
		t.Run(ends, func(t *testing.T) {
			r, d, all := restedRig(t, 60, scrubbing(1<<20))
			second := r.log.segments[1]
			bad := int(second.BaseOffset/2) + 5 // a batch has two records
			flip := func() {
				t.Helper()
				if err := d.Corrupt(r.path(segment.FileName(second.BaseOffset, segment.LogSuffix)), int64(5*len(all[0]))+300, 0x04); err != nil {
					t.Fatal(err)
				}
			}
			again := func() {
				if ends == "closed" {
					d = r.rest(d)
				} else {
					d = r.again(d, 3)
				}
				r.settle()
			}
			flip()
			if _, err := r.read(all[bad].BaseOffset(), 1<<20); !errors.Is(err, ErrCorrupt) {
				t.Fatalf("the damaged batch: %v", err)
			}
			r.settle()
			for range 2 {
				again()
				if m := r.step.Metrics(); m.DamagedRanges != 1 || !errors.Is(r.status().Err, ErrCorrupt) {
					t.Fatalf("%d damaged ranges after a restart: %v", m.DamagedRanges, r.status().Err)
				}
				if _, err := r.read(all[bad+2].BaseOffset(), 1<<20); err != nil { // the index knows every other batch
					t.Errorf("behind the damage: %v", err)
				}
			}
			flip() // as it was
			again()
			if m := r.step.Metrics(); m.DamagedRanges != 0 {
				t.Errorf("%d damaged ranges of a file that is whole again", m.DamagedRanges)
			}
			r.expect(all, r.readAll(0))
		})
	}
}

// Other replicas are removed when the leader counts no unreadable offsets, so the count must not begin at 0 after a restart.
func TestRememberedDamageCountsUntilItIsRechecked(t *testing.T) {
	r, d, all := restedRig(t, 60, scrubbing(1<<20))
	base := r.log.segments[1].BaseOffset
	flip := func() {
		t.Helper()
		if err := d.Corrupt(r.path(segment.FileName(base, segment.LogSuffix)), 300, 0x04); err != nil {
			t.Fatal(err)
		}
	}
	flip()
	if _, err := r.read(base, len(all[0])); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("the damaged batch: %v", err)
	}
	r.settle()
	damaged := r.log.Quarantined()[0]
	for _, recheck := range []string{"corrupt", "read error", "read error, but intact", "intact"} {
		r.close()
		if recheck == "read error, but intact" {
			flip()
		}
		r.start()
		var err error
		if r.log, err = r.step.Open(t.Context(), LogSpec{ID: r.id, Config: r.config, Replica: new(aloneReplica), Replicated: true}); err != nil {
			t.Fatal(err)
		}
		if got := r.log.State().Unreadable; got != damaged.To-damaged.From || r.log.Quarantined() != nil {
			t.Errorf("%d unreadable offsets before the recheck of %v, which has quarantined %v", got, damaged, r.log.Quarantined())
		}
		if strings.HasPrefix(recheck, "read error") {
			d.AddFault(crash.Fault{Kind: disk.Read, Path: r.path(segment.FileName(base, segment.LogSuffix)), Err: errInjected})
		}
		r.settle()
		d.ClearFaults()
		want := damaged.To - damaged.From
		if recheck == "intact" {
			want = 0
		}
		if got := r.log.State().Unreadable; got != want {
			t.Errorf("%s: %d unreadable offsets after the recheck, want %d", recheck, got, want)
		}
	}
}

// A broker that is restarted does not look at everything anew: the scrubber goes on where it was, and knows when that was.
func TestScrubGoesOnAfterARestart(t *testing.T) {
	r, d, _ := restedRig(t, 60, func(o *Options) { o.ScrubBytesPerSecond, o.ScrubInterval = 16<<10, time.Hour })
	r.pass(scrubFirst + 10*time.Second)
	if m := r.step.Metrics(); m.ScrubPasses != 1 || m.ScrubBytes == 0 {
		t.Fatalf("%d passes read %d bytes", m.ScrubPasses, m.ScrubBytes)
	}
	r.pass(10 * time.Minute)
	r.rest(d)
	r.pass(scrubFirst + 10*time.Second)
	if m := r.step.Metrics(); m.ScrubPasses != 1 || m.ScrubBytes != 0 || m.ScrubAge < 10*time.Minute || m.ScrubAge > 13*time.Minute {
		t.Errorf("after a restart %d passes read %d bytes; everything was looked at %v ago", m.ScrubPasses, m.ScrubBytes, m.ScrubAge)
	}
	r.pass(45 * time.Minute)
	if m := r.step.Metrics(); m.ScrubBytes != 0 {
		t.Errorf("%d bytes were read again within an hour", m.ScrubBytes)
	}
	r.pass(10 * time.Minute)
	if m := r.step.Metrics(); m.ScrubBytes == 0 {
		t.Error("nothing was read again after an hour")
	}
}
