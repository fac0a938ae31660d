package replica

import (
	"cmp"
	"maps"
	"slices"
)

// markerKeepMinMillis outlasts the requests that a marker has to reject as late, however soon producers expire.
const markerKeepMinMillis = 600_000

// expiredMarkersKept is how many markers outlive their producers. A producer can pause for longer than its expiration and
// continue in the same epoch, and the checks in lost_markers.go are exact only with its last marker.
const expiredMarkersKept = 256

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
	if before <= expiredMarkersKept {
		return 0
	}
	keepMillis := max(p.producers.expirationMillis(), markerKeepMinMillis)
	if nowMillis-t.markersFromMillis-keepMillis/8 < keepMillis {
		return 0
	}
	t.markersFromMillis = nowMillis - keepMillis
	expired := p.expiredMarkers()
	for _, id := range expired[min(len(expired), expiredMarkersKept):] {
		delete(t.markers, id)
	}
	if len(t.markers) <= before/2 { // a Go map never shrinks
		t.markers = maps.Collect(maps.All(t.markers)) // the copy is the same in any order
	}
	return before - len(t.markers)
}

// expiredMarkers returns the producers whose markers are overdue. Those most likely to return come first.
func (p *Partition) expiredMarkers() (producerIDs []int64) {
	t := &p.txns
	for id, m := range t.markers { // in any order: sorted below
		_, isOpen := t.open[id]
		if _, known := p.producers.slots[id]; !isOpen && !known && m.millis <= t.markersFromMillis {
			producerIDs = append(producerIDs, id)
		}
	}
	slices.SortFunc(producerIDs, t.compareReturning)
	return producerIDs
}

// compareReturning orders producers by how likely they are to return: first the ones with more than one transaction, and
// then the most recent.
func (t *txnState) compareReturning(x, y int64) int {
	a, b := t.markers[x], t.markers[y]
	return cmp.Or(cmp.Compare(min(uint32(b.serial), 2), min(uint32(a.serial), 2)), cmp.Compare(b.offset, a.offset))
}
