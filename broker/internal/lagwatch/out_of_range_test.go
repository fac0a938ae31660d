package lagwatch

import (
	"testing"
	"time"

	"ringlog/engine"
)

// The test deadlocks if a read that changes no entry takes the lock.
func TestReadsThatChangeNoEntryTakeNoLock(t *testing.T) {
	var f OutOfRangeFetches
	log := engine.LogID{1}
	f.record(time.Time{}, log, 3, 10)
	f.Read(log, 20)
	f.Read(log, 10)
	f.mu.Lock()
	f.Read(log, 10)
	f.Read(engine.LogID{2}, 0)
	f.mu.Unlock()
	if got := f.of(log); len(got) != 1 || got[0].Resumed != 10 {
		t.Errorf("fetches: %+v", got)
	}
}

func TestFetchesOfOneLogRebuildTheIndexOnce(t *testing.T) {
	var f OutOfRangeFetches
	log := engine.LogID{1}
	f.record(time.Time{}, log, 3, 10)
	index := f.noteBelow.Load()
	if f.record(time.Time{}, log, 4, 10); f.noteBelow.Load() != index {
		t.Error("the index was rebuilt")
	}
	f.Read(log, 10)
	f.record(time.Time{}, log, 12, 20)
	if f.Read(log, 20); f.of(log)[2].Resumed != 20 {
		t.Errorf("fetches: %+v", f.of(log))
	}
}
