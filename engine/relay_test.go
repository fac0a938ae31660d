package engine

import (
	"errors"
	"slices"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/backend"
)

// blockingDisk reports the calls in which a shard may block.
type blockingDisk struct {
	disk.Disk
	before func()
}

func (d blockingDisk) Wait(finished []*disk.Operation, timeout time.Duration) ([]*disk.Operation, error) {
	d.before()
	return d.Disk.Wait(finished, timeout)
}

func (d blockingDisk) Close() error {
	d.before()
	return d.Disk.Close()
}

func TestNoCallbackIsLeftWithoutARelay(t *testing.T) {
	for name, answer := range map[string]func(*rig){
		"a timeout":      func(r *rig) { r.pass(time.Second) },
		"a commit":       func(r *rig) { r.produce(batchOf(1, 1, 100, 1)) },
		"the shard ends": (*rig).crash,
		"the disk is closed": func(r *rig) {
			r.step.SuspendDisk(0, syscall.EIO)
			if err := r.step.CloseDisk(r.Context(), 0); err != nil {
				r.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.start()
			r.open()
			answered, relayed := false, false
			s := r.step.shards[0]
			s.disk = blockingDisk{s.disk, func() {
				if answered != relayed {
					t.Error("the shard waits before it has called the relay")
				}
			}}
			r.step.SetRelay(func(int, bool) bool { relayed = answered; return false })
			r.step.Read(&Read{Parts: []ReadPart{{Log: r.log, BytesMax: 1}}, BytesMin: 1, BytesMax: 1, Wait: time.Second,
				Done: func(read *Read) { answered = true; read.Release() }})
			if r.settle(); answered {
				t.Fatal("the read did not wait")
			}
			if answer(r); !relayed {
				t.Errorf("no relay followed; the read was answered: %v", answered)
			}
			if !s.closed {
				r.crash()
			}
		})
	}
}

func TestRelayRoundsAreBoundedAndReportABusyShard(t *testing.T) {
	r := newRig(t)
	r.start()
	defer r.close()
	r.settle()
	s := r.step.shards[0]
	var calls []bool
	r.step.SetRelay(func(_ int, idle bool) bool {
		calls = append(calls, idle)
		for range relayMessagesMax + 1 {
			s.inbox.send(message{})
		}
		return len(calls) < 10
	})
	if s.takeAndRelay(); !slices.Equal(calls, []bool{true, false}) {
		t.Errorf("the relay was called with %v", calls)
	}
	if s.sleepFor(-1) != 0 {
		t.Error("the shard would sleep on the relay's messages")
	}
	r.step.SetRelay(func(int, bool) bool { return false })
}

// The backends differ in whether the shard is locked to its thread, and a job must not outlive a change of that.
func TestDiskIsReopenedWithEitherBackend(t *testing.T) {
	for _, first := range []string{backend.Portable, backend.Auto} {
		root, mode := t.TempDir(), first
		open := func() (disk.Disk, error) { return backend.Open(root, mode, backend.Options{}) }
		e, _ := threadedWith(t, Options{OpenDisk: open, Shards: 1}, 1)
		for _, mode = range []string{backend.Portable, backend.Auto, backend.Portable} {
			e.SuspendDisk(0, syscall.EIO)
			reopened := e.ReopenDisk(t.Context(), 0, DiskOptions{})
			_, recovered := e.RecoverLog(t.Context(), 0, numberedSpec(0))
			if err := errors.Join(reopened, recovered, e.AdmitDisk(0)); err != nil {
				t.Fatalf("%s, then %s: %v", first, mode, err)
			}
		}
	}
}
