package uring

import (
	"testing"

	"ringlog/engine/disk"
)

func TestNothingQueuesWithSyncfsOrStatfs(t *testing.T) {
	const slots = 64
	h := &helper{syncs: make(chan helperJob, slots), space: make(chan helperJob, slots), others: make(chan helperJob, slots)}
	h.writes = make(chan helperJob, slots)
	h.startWriters.Do(func() {}) // the jobs stay in their queues
	for kind := disk.Write; kind <= disk.Unmap; kind++ {
		h.give(helperJob{op: &disk.Operation{Kind: kind}})
	}
	for kind, queue := range map[disk.Kind]chan helperJob{disk.SyncFilesystem: h.syncs, disk.FreeSpace: h.space} {
		if len(queue) != 1 || (<-queue).op.Kind != kind {
			t.Errorf("%v does not have a queue to itself", kind)
		}
	}
}
