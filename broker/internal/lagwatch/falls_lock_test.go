package lagwatch

import (
	"testing"
	"time"

	"ringlog/engine"
)

// The test deadlocks if a read that changes no fall takes the lock.
func TestReadsThatChangeNoFallTakeNoLock(t *testing.T) {
	var f Falls
	log := engine.LogID{1}
	f.fell(time.Time{}, log, 3, 10)
	f.Read(log, 20)
	f.Read(log, 10)
	f.mu.Lock()
	f.Read(log, 10)
	f.Read(engine.LogID{2}, 0)
	f.mu.Unlock()
	if got := f.of(log); len(got) != 1 || got[0].Resumed != 10 {
		t.Errorf("falls: %+v", got)
	}
}

func TestFallsOfOneLogRebuildTheIndexOnce(t *testing.T) {
	var f Falls
	log := engine.LogID{1}
	f.fell(time.Time{}, log, 3, 10)
	index := f.noteBelow.Load()
	if f.fell(time.Time{}, log, 4, 10); f.noteBelow.Load() != index {
		t.Error("the index was rebuilt")
	}
	f.Read(log, 10)
	f.fell(time.Time{}, log, 12, 20)
	if f.Read(log, 20); f.of(log)[2].Resumed != 20 {
		t.Errorf("falls: %+v", f.of(log))
	}
}
