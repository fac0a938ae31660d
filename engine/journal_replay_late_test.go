package engine

import (
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/segment"
)

// One log whose disk does not give it must not keep a broker from starting: what the journal has of it is put aside, whatever
// becomes of the journal, and it has everything when its disk is itself again, in this life or a later one.
func TestLogThatAStartCannotReadIsOfflineAlone(t *testing.T) {
	for name, fault := range map[string]crash.Fault{
		"manifest": {Kind: disk.Open, Path: numbered(1).String() + "/" + segment.ManifestName},
		"segment":  {Kind: disk.Read, Path: numbered(1).String() + "/*" + segment.LogSuffix},
	} {
		t.Run(name, func(t *testing.T) {
			fault.Err = syscall.EIO
			b := journaled(t, 3)
			others := []int{0, 2}
			for range 3 { // lives
				b.kill(func(d *crash.Disk) { d.AddFault(fault) })
				for _, n := range others {
					b.logs[n] = b.openOne(n)
					b.has(n, len(b.sent[n]))
				}
				if _, err := b.step.Open(context.Background(), LogSpec{ID: numbered(1), Config: b.config, Replica: new(aloneReplica)}); !errors.Is(err, syscall.EIO) {
					t.Fatalf("the log whose disk fails: %v", err)
				}
				for range 40 { // round the ring
					for _, n := range others {
						p := groupOf(uint64(len(b.sent[n])), 1000, b.logs[n])
						b.sent[n] = append(b.sent[n], p.Appends[0].Batch)
						b.step.Append(&p.AppendGroup)
						b.settle()
						if p.Appends[0].Err != nil {
							t.Fatal(p.Appends[0].Err)
						}
					}
				}
			}
			b.disk.ClearFaults()
			b.logs[1] = b.openOne(1)
			b.has(1, len(b.sent[1]))
			if left := files(b.disk, spillSuffix); len(left) != 0 {
				t.Errorf("left behind: %v", left)
			}
			b.submit(100)
			b.settle()
			b.kill(nil)
			if quarantined := b.openAll(); slices.Contains(quarantined, true) {
				t.Fatalf("fenced: %v", quarantined)
			}
			for n := range b.logs {
				b.has(n, len(b.sent[n]))
			}
		})
	}
}

// openOne opens and leads one of the logs.
func (b *burst) openOne(n int) *Log {
	b.Helper()
	l, err := b.step.Open(context.Background(), LogSpec{ID: numbered(n), Label: "log", Config: b.config, Replica: new(aloneReplica)})
	if err == nil {
		err = b.step.Lead(context.Background(), l.ID(), l.lastEpoch()+1)
	}
	if err != nil {
		b.Fatal(err)
	}
	return l
}

// A log that a start could not prove complete stays read-only at every later one, whatever was left of its records.
func TestUnprovenLogStaysSo(t *testing.T) {
	b := journaled(t, 3)
	b.kill(func(d *crash.Disk) {
		all := frames(t, d)
		for _, f := range all[len(all)-2:] { // the last one is torn, for all that one knows; the one before was flushed
			spoil(t, d, f.dataOf(t, numbered(1)))
		}
	})
	for life := range 3 {
		if quarantined := b.openAll(); quarantined[0] || !quarantined[1] || quarantined[2] {
			t.Fatalf("fenced in life %d: %v", life, quarantined)
		}
		if !strings.Contains(b.logs[1].failed.Error(), "journal") {
			t.Errorf("it says %v", b.logs[1].failed)
		}
		b.has(1, len(b.sent[1])-2)
		b.kill(nil)
	}
}
