package broker

import (
	"maps"
	"sync"

	"ringlog/meta"
)

// sparedLogs has the logs that were in doubt at startup and already had a tombstone. Restored metadata may have brought
// their topic back after its deletion, and they may have records that were acknowledged since. So only the tombstone is
// removed, which leaves an unlisted log for the operator to adopt or drop.
type sparedLogs struct {
	mu   sync.Mutex
	logs map[meta.LogID]bool
}

func (s *sparedLogs) init(first *meta.Image, doubted []meta.LogID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logs = make(map[meta.LogID]bool)
	for _, id := range doubted {
		if first.Tombstoned(id) {
			s.logs[id] = true
		}
	}
}

// prune forgets the logs whose tombstone is gone, so that one that is adopted can be deleted.
func (s *sparedLogs) prune(image *meta.Image) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.logs, func(id meta.LogID, _ bool) bool { return !image.Tombstoned(id) })
}

func (s *sparedLogs) has(id meta.LogID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.logs[id]
}
