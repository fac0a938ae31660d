package salvage

import "fmt"

var errFull = fmt.Errorf("%w: other entries fill ringlog.salvage.max.bytes, or are too many", errNoRoom)

// claimRoom fails unless h fits beside the stored entries and those of other claims. Call release once h is listed.
func (s *Store) claimRoom(h *header) (release func(), err error) {
	bytes, count := s.claimedBytes.Add(h.Bytes), s.claims.Add(1)
	release = func() {
		s.claimedBytes.Add(-h.Bytes)
		s.claims.Add(-1)
	}
	for _, other := range s.evictable() {
		if other.ID != h.ID && !other.Oversized && !other.dispensable() {
			bytes, count = bytes+other.Bytes, count+1
		}
	}
	if h.From < h.To && (bytes > s.options.Limits().Bytes || count > entriesMax) {
		release()
		return nil, errFull
	}
	return release, nil
}
