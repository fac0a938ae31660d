package engine

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/disk/backend"
	"ringlog/internal/base/affinity"
)

// pinnedOptions has two disks, and pins the shard of the second.
func pinnedOptions(t *testing.T, io string, a ShardAffinity) Options {
	o := Options{Tail: buffer.NewPool("tail", 8<<20), Cold: buffer.NewPool("cold", 8<<20)}
	for range 2 {
		root := t.TempDir()
		o.Disks = append(o.Disks, DiskOptions{Directory: root, Reopenable: true, SyncEachFile: true,
			Open: func() (disk.Disk, error) { return backend.Open(root, io, backend.Options{}) }})
	}
	o.Disks[1].Affinity = []ShardAffinity{a}
	return o
}

func expectPinned(t *testing.T, e *Engine, a ShardAffinity) {
	t.Helper()
	var shard int
	if err := e.call(t.Context(), e.shards[1], func(*job) error { shard = unix.Gettid(); return nil }); err != nil {
		t.Fatal(err)
	}
	if got, err := affinity.ThreadCPUs(shard); !slices.Equal(got, affinity.Set{a.CPU}) {
		t.Errorf("the shard has CPU %s, want %d: %v", got, a.CPU, err)
	}
	tasks, _ := os.ReadDir("/proc/self/task")
	for _, task := range tasks {
		name, _ := os.ReadFile("/proc/self/task/" + task.Name() + "/comm")
		thread, _ := strconv.Atoi(task.Name())
		if got, err := affinity.ThreadCPUs(thread); err == nil && string(name) == fmt.Sprintf("iou-wrk-%d\n", shard) && !slices.Equal(got, a.Workers) {
			t.Errorf("a worker has CPU %s, want %v", got, a.Workers)
		}
	}
}

func TestShardIsPinnedAfterStartupAndReopening(t *testing.T) {
	cpus, _ := affinity.ThreadCPUs(0)
	a := ShardAffinity{CPU: cpus[0], Workers: cpus[len(cpus)-1:]}
	for _, io := range []string{"auto", "portable"} {
		for _, offline := range []error{nil, unix.ENOENT} {
			o := pinnedOptions(t, io, a)
			o.Disks[1].Err = offline
			e, err := New(o)
			if err != nil {
				t.Fatal(err)
			}
			if offline == nil {
				expectPinned(t, e, a)
				e.FailDisk(1, unix.EIO)
			}
			if err := errors.Join(e.ReopenDisk(t.Context(), 1, o.Disks[1]), e.AdmitDisk(1)); err != nil {
				t.Fatal(err)
			}
			expectPinned(t, e, a)
			if err := e.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestStartupFailsIfAShardCannotBePinned(t *testing.T) {
	if _, err := New(pinnedOptions(t, "portable", ShardAffinity{CPU: 8191})); !errors.Is(err, unix.EINVAL) {
		t.Errorf("got %v, want EINVAL", err)
	}
}

func TestShardWaitsForItsOwnTailPool(t *testing.T) {
	r, own := ownTailRig(t)
	defer r.close()
	logs, s := r.openLogs(4), r.step.shards[0]
	if s.tail.dirtyMax != own.LimitBytes()/2 {
		t.Errorf("the only shard of a pool may fill %d bytes of it", s.tail.dirtyMax)
	}
	all := own.TryGet(4 << 20)
	p := groupOf(1, 300, logs...)
	r.step.Append(&p.AppendGroup)
	if r.settle(); p.answered != 0 {
		t.Error("the append used another pool")
	}
	if slices.ContainsFunc(r.step.shards, func(other *shard) bool { return other.owed > 0 }) {
		t.Error("a shard of another pool was asked to evict")
	}
	all.Release()
	if r.settle(); p.answered != 1 {
		t.Error("the append did not resume")
	}
}
