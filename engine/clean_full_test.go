package engine

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
	"ringlog/test/kit/testenv"
)

// fillWithKeys produces records of so many keys until one is refused for lack of space, and returns the table that they make.
func (r *rig) fillWithKeys(keys int, table map[string]string) {
	r.Helper()
	for i := 0; ; i++ {
		key, value := fmt.Sprintf("key %d", i%keys), fmt.Sprintf("%04000d", i)
		p := r.submit(keyed(r, key+"="+value))
		r.settle()
		if p.answered == 0 {
			r.Fatal("a produce to a full disk is not answered")
		}
		switch err := p.Appends[0].Err; {
		case errors.Is(err, ErrNoSpace):
			return
		case err != nil:
			r.Fatal(err)
		}
		table[key] = value
	}
}

// A disk that is full of old values becomes empty by itself: compaction finds the space that it needs to make more, whether
// a part of the disk is kept free or it is full to the last block, and the producers that were refused go on.
func TestFullDiskOfOldValuesIsCompacted(t *testing.T) {
	const total = 8 << 20
	for _, test := range []struct {
		name         string
		kept         int64
		keys         int
		deleteMillis int64
	}{
		{"a tenth is kept free", total / 10, 50, 1},
		{"replaced files are to stay for a minute", total / 10, 50, 60_000},
		{"nothing is kept free", 0, 50, 60_000},
		{"a third of it is live", total / 10, 650, 60_000},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := newRig(t)
			d := crash.New(crash.Options{Seed: 5, BytesMax: total + *journalBytes})
			r.config = compacted()
			r.config.SegmentBytes, r.config.FileDeleteMillis = 512<<10, test.deleteMillis
			r.tune = func(o *Options) { o.FreeBytesMin = test.kept }
			r.on(d)
			r.start()
			r.open()
			want := map[string]string{}
			for range testenv.Volume(2, 3) {
				r.fillWithKeys(test.keys, want)
				before := r.status()
				r.pass(4 * defaultCleanInterval)
				if after := r.status(); after.Bytes > before.Bytes*2/3 {
					t.Fatalf("the log had %d bytes in %d segments and has %d in %d: %v", before.Bytes, len(before.Segments), after.Bytes, len(after.Segments), after.Uncleanable)
				}
				if table, _ := r.table(); !maps.Equal(table, want) {
					t.Fatalf("%d keys, want %d", len(table), len(want))
				}
			}
			r.fillKeys(100, 7)
			r.pass(time.Minute)
			if m := r.metrics(); m.Uncleanable != 0 {
				t.Errorf("%d uncleanable logs", m.Uncleanable)
			}
			r.close()
		})
	}
}

// A tombstone must not go before the value that it hides: where an older segment finds no space for what is left of it and stays as it
// is, no time begins for the tombstones behind it.
func TestTombstonesStayWhileAnOlderSegmentDoes(t *testing.T) {
	checkTombstonesAfterSkippedSegment(t, faults{})
}

func checkTombstonesAfterSkippedSegment(t *testing.T, f faults) {
	broken := f != faults{}
	config := compacted()
	config.TombstoneMillis = 30_000
	r, d := crashRig(t, config, nil)
	r.step.shards[0].faults = f
	r.produce(keyed(t, "deleted=1"))
	r.fillKeys(20, 20)
	r.produce(keyed(t, "deleted"))
	r.fillKeys(60, 3)
	d.AddFault(crash.Fault{Kind: disk.Write, Path: "*/" + strings.TrimSuffix(segment.FileName(0, segment.LogSuffix), segment.LogSuffix) + ".*.log", Err: syscall.ENOSPC})
	r.pass(5 * time.Minute)
	if r.metrics().CleanDropped == 0 {
		t.Fatal("nothing was compacted")
	}
	r.again(d, 3) // nothing is read from memory
	if table, _ := r.table(); (table["deleted"] != "") != broken {
		t.Errorf("a deleted key has the value %q", table["deleted"])
	}
}
