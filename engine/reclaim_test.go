package engine

import (
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
)

// spaceHolder is a Reclaimer with one file.
type spaceHolder struct {
	disk     *crash.Disk
	released bool
}

func (h *spaceHolder) Reclaimable(int) bool { return !h.released }

func (h *spaceHolder) Reclaim(int, int64) { h.released = h.disk.WriteFile("held", nil) == nil }

func TestSpaceIsReclaimedBeforeAnAppendIsRejected(t *testing.T) {
	const total, held = 4 << 20, 2 << 20
	for _, kept := range []int64{0, 512 << 10} {
		r := newRig(t)
		holder := &spaceHolder{disk: crash.New(crash.Options{Seed: 7, BytesMax: total + *journalBytes})}
		if err := holder.disk.WriteFile("held", make([]byte, held)); err != nil {
			t.Fatal(err)
		}
		r.config, r.tune = LogConfig{SegmentBytes: 512 << 10}, func(o *Options) { o.FreeBytesMin = kept }
		r.on(holder.disk)
		r.start()
		r.open()
		r.step.SetReclaimer(holder)
		if r.fill(10, 1000); holder.released {
			t.Errorf("minimum %d: space was reclaimed on a disk with room", kept)
		}
		r.fill((total-held)/(50<<10)+1, 50<<10) // fails if an append is rejected
		if !holder.released {
			t.Errorf("minimum %d: nothing was reclaimed", kept)
		}
		r.close()
	}
}

func TestReclaimedSpaceRestoresTheReserve(t *testing.T) {
	r, d := crashRig(t, LogConfig{}, nil)
	d.AddFault(crash.Fault{Kind: disk.Preallocate, Err: syscall.ENOSPC})
	r.pass(time.Second)
	r.step.shards[0].reserve.bytes, r.step.shards[0].reserve.full = 0, true
	r.step.SetReclaimer(faultClearer{d})
	r.fill(3, 100<<10)
	r.close()
}

type faultClearer struct{ *crash.Disk }

func (faultClearer) Reclaimable(int) bool { return true }

func (c faultClearer) Reclaim(int, int64) { c.ClearFaults() }
