package engine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"ringlog/engine/segment"
)

func (r *rig) removeJournal() {
	r.Helper()
	if err := os.Remove(filepath.Join(r.root, segment.JournalName(0))); err != nil {
		r.Fatal(err)
	}
}

func (r *rig) expectUnproven(want bool) {
	r.Helper()
	r.start()
	err := r.tryOpen()
	if err == nil {
		err = r.log.failed
	}
	if errors.Is(err, ErrCorrupt) != want || (err != nil) != want || (len(r.step.UnprovenDisks()) > 0) != want {
		r.Errorf("want unproven %t: %v, disks %v", want, err, r.step.UnprovenDisks())
	}
	r.close()
}

func TestJournalThatIsRemovedAfterACrashIsMissedUntilTheEndsAreAccepted(t *testing.T) {
	for _, restarted := range []bool{false, true} {
		t.Run(fmt.Sprint("restarted ", restarted), func(t *testing.T) {
			r := journaledRig(t)
			if restarted {
				r.close()
				r.start()
				r.open()
			}
			r.produce(batchOf(1, 1, 100, r.millis))
			r.crash()
			r.removeJournal()
			accept := func() {
				if err := os.WriteFile(filepath.Join(r.root, AcceptEndsName), nil, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			accept() // too early: nothing has been reported
			r.expectUnproven(true)
			r.expectUnproven(true)
			accept()
			r.expectUnproven(false)
		})
	}
}

func TestJournalIsNotMissedAfterACleanShutdownOrWhenItIsDisabled(t *testing.T) {
	r := journaledRig(t)
	r.produce(batchOf(1, 1, 100, r.millis))
	r.close()
	r.removeJournal()
	r.expectUnproven(false)
	for _, bytes := range []int64{JournalBytesMin, 0, 0} {
		r.tune = func(o *Options) { o.JournalBytes = bytes }
		r.start()
		r.open()
		r.produce(batchOf(1, 1, 100, r.millis))
		r.pass(7 * time.Second)
		r.crash()
	}
	r.expectUnproven(false)
}

func TestCheckpointOfARemovedShardCondemnsNothing(t *testing.T) {
	logs := []segment.CheckpointLog{{LogID: LogID{1}}}
	for run, want := range map[uint64]bool{1: false, 2: true} {
		m := journalReplay{byID: map[LogID]*logReplay{}, boot: &boot{logs: []LogID{{1}, {2}}, checkpoints: []bootCheckpoint{
			{shard: 0, content: segment.Checkpoint{Run: 2, From: 1, Logs: logs}},
			{shard: 1, content: segment.Checkpoint{Run: run, From: 1, Journaling: true, Logs: logs}},
		}}}
		m.condemnWithoutJournal()
		for _, id := range m.boot.logs {
			if (m.of(id).problem != nil) != want {
				t.Errorf("run %d, log %s: want condemned %t", run, id, want)
			}
		}
	}
}

func TestMissingJournalOfANewLogIsRememberedWithoutItsManifest(t *testing.T) {
	r := journaledRig(t)
	r.produce(batchOf(1, 1, 100, r.millis))
	r.crash()
	r.removeJournal()
	manifest, aside := filepath.Join(r.root, r.path(segment.ManifestName)), filepath.Join(t.TempDir(), "manifest")
	if err := os.Rename(manifest, aside); err != nil {
		t.Fatal(err)
	}
	r.start()
	r.close()
	if err := os.Rename(aside, manifest); err != nil {
		t.Fatal(err)
	}
	r.expectUnproven(true)
}

func TestIncompleteJournalCountsAsMissing(t *testing.T) {
	for name, c := range map[string]struct {
		damage   func(content []byte) []byte
		unproven bool
	}{
		"emptied":      {func([]byte) []byte { return nil }, true},
		"zeroed":       {func(content []byte) []byte { return make([]byte, len(content)) }, true},
		"truncated":    {func(content []byte) []byte { return content[:segment.RingHeadBytes+2*4096] }, true},
		"corrupt head": {func(content []byte) []byte { clear(content[:segment.RingHeadBytes]); return content }, false},
	} {
		for _, crashes := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", crash ", crashes), func(t *testing.T) {
				r := journaledRig(t)
				for range 3 {
					r.produce(batchOf(1, 1, 100, r.millis))
				}
				if crashes {
					r.crash()
				} else {
					r.close()
				}
				content, err := os.ReadFile(filepath.Join(r.root, segment.JournalName(0)))
				if err != nil {
					t.Fatal(err)
				}
				r.putFile(segment.JournalName(0), c.damage(content))
				r.expectUnproven(c.unproven && crashes)
				r.expectUnproven(c.unproven && crashes)
				r.putFile(AcceptEndsName, nil)
				r.expectUnproven(false)
			})
		}
	}
}

func TestCopyThatEndsInTheJournalOrCheckpointLeavesLogsUnproven(t *testing.T) {
	journal, checkpoint := segment.JournalName(0), segment.CheckpointName(0)
	for _, c := range []struct {
		truncated, missing string
		bytes              int64
	}{{journal, checkpoint, segment.RingHeadBytes + 4096}, {checkpoint, journal, 0}} {
		t.Run(c.truncated, func(t *testing.T) {
			r := journaledRig(t)
			r.produce(batchOf(1, 1, 100, r.millis))
			r.crash()
			if err := errors.Join(os.Truncate(filepath.Join(r.root, c.truncated), c.bytes), os.Remove(filepath.Join(r.root, c.missing))); err != nil {
				t.Fatal(err)
			}
			r.expectUnproven(true)
			r.expectUnproven(true)
			r.putFile(AcceptEndsName, nil)
			r.expectUnproven(false)
		})
	}
}
