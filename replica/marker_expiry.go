package replica

import "maps"

// markerKeepMinMillis outlasts the requests that a marker has to reject as late, however soon producers expire.
const markerKeepMinMillis = 600_000

// setMarker records the last marker of a producer.
func (t *txnState) setMarker(producerID int64, m marker) {
	if len(t.markers) == 0 || m.millis < t.markersFromMillis {
		t.markersFromMillis = m.millis
	}
	t.markers[producerID] = m
}

// expireMarkers forgets the last markers of expired producers, and returns their number. It waits until one is overdue by
// an eighth, so that a walk over all markers is rare and usually frees many.
func (p *Partition) expireMarkers(nowMillis int64) (freed int) {
	t, before := &p.txns, len(p.txns.markers)
	if before == 0 {
		return 0
	}
	keepMillis := max(p.producers.expirationMillis(), markerKeepMinMillis)
	if nowMillis-t.markersFromMillis-keepMillis/8 < keepMillis {
		return 0
	}
	t.markersFromMillis = nowMillis - keepMillis
	maps.DeleteFunc(t.markers, func(id int64, m marker) bool {
		if m.millis > t.markersFromMillis {
			return false
		}
		_, isOpen := t.open[id]
		_, known := p.producers.slots[id]
		return !isOpen && !known
	})
	if len(t.markers) <= before/2 { // a Go map never shrinks
		t.markers = maps.Collect(maps.All(t.markers)) // the copy is the same in any order
	}
	return before - len(t.markers)
}
