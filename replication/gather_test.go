package replication

import (
	"testing"
	"time"
)

func TestOnlyJoinsWaitDuringALargeCatchUp(t *testing.T) {
	for name, c := range map[string]struct {
		feeds    int
		now      time.Duration
		proposal proposal
		waits    bool
	}{
		"join":           {feeds: gatherFeedsMin, waits: true},
		"few partitions": {feeds: gatherFeedsMin - 1},
		"time is up":     {feeds: gatherFeedsMin, now: gatherTime},
		"removal":        {feeds: gatherFeedsMin, proposal: proposal{removes: true}},
	} {
		link := new(Link)
		link.lanes[laneCatchUp].ready = make([]*feed, c.feeds)
		n := Node{now: c.now, links: []*Link{link}, proposals: []*proposal{{}, &c.proposal}}
		if n.gathersJoins() != c.waits {
			t.Errorf("%s: waits: %t", name, !c.waits)
		}
	}
}
