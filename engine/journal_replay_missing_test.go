package engine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func journaledRig(t *testing.T) *rig {
	r := newRig(t)
	r.tune = func(o *Options) { o.JournalBytes = JournalBytesMin }
	r.start()
	r.open()
	return r
}

func mustRename(t *testing.T, from, to string) {
	t.Helper()
	if err := os.Rename(from, to); err != nil {
		t.Fatal(err)
	}
}

func TestMissingLogKeepsAcknowledgedRecords(t *testing.T) {
	for _, c := range []struct {
		missing   string
		restarted bool
		bytes     int // large batches bypass the journal
	}{{".", true, 100}, {".", false, 100}, {".", false, 200_000}, {"log.meta", true, 100}, {"log.meta", false, 100}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			r := journaledRig(t)
			last := r.produce(batchOf(1, 1, c.bytes, r.millis))
			if c.restarted {
				r.close()
				r.start()
				r.open()
				last = r.produce(batchOf(2, 1, c.bytes, r.millis))
				r.pass(7 * time.Second)
			}
			r.crash()
			path, away := filepath.Join(r.root, r.id.String(), c.missing), filepath.Join(t.TempDir(), "away")
			mustRename(t, path, away)
			for range 2 {
				r.start()
				if r.tryOpen() == nil {
					t.Fatal("an empty log replaced the missing one")
				}
				r.close()
			}
			mustRename(t, away, path)
			r.start()
			r.open()
			defer r.close()
			if got := int64(len(r.readAll(0))); got != last+1 {
				t.Errorf("%d records remain, want %d", got, last+1)
			}
		})
	}
}

func TestDeletedLogLeavesNothingBehind(t *testing.T) {
	expectClean := func(r *rig) {
		r.Helper()
		if left, _ := filepath.Glob(filepath.Join(r.root, r.id.String()+"*")); len(left) > 0 {
			r.Errorf("left behind: %v", left)
		}
		r.close()
	}
	t.Run("deleted while missing", func(t *testing.T) {
		r := journaledRig(t)
		r.produce(batchOf(1, 1, 100, r.millis))
		r.crash()
		mustRename(t, filepath.Join(r.root, r.id.String()), filepath.Join(t.TempDir(), "away"))
		r.start()
		if err := r.step.Remove(t.Context(), r.id); !errors.Is(err, ErrUnknownLog) {
			t.Fatal(err)
		}
		expectClean(r)
	})
	t.Run("crash after its files were removed", func(t *testing.T) {
		r := journaledRig(t)
		r.produce(batchOf(1, 1, 100, r.millis)) // keeps the journal from being trimmed
		r.id, r.config.FileDeleteMillis = LogID{2}, 1
		r.open()
		r.produce(batchOf(2, 1, 100, r.millis))
		if err := r.step.Delete(t.Context(), r.id); err != nil {
			t.Fatal(err)
		}
		r.pass(2 * time.Second)
		r.crash()
		r.start()
		expectClean(r)
	})
}
