package replication

import "testing"

func TestLightFeedsGoFirstOnABusyLink(t *testing.T) {
	newFeed := func(light bool) *feed {
		f := &feed{leader: &leader{p: new(partition)}}
		f.leader.p.state.Light = light
		return f
	}
	first, light, second := newFeed(false), newFeed(true), newFeed(false)
	l := lane{credit: 8 << 20, window: 8 << 20, ready: []*feed{first, second, light}}
	l.reservedUntil = lightReserveTime
	if count := l.nextFeeds(0); count != 3 {
		t.Fatalf("%d feeds on a quiet link", count)
	}
	l.lastFrame = readBytesMax
	if count := l.nextFeeds(0); count != 1 || [3]*feed(l.ready) != [3]*feed{light, first, second} {
		t.Fatalf("%d feeds after a large frame, or in the wrong order", count)
	}
	if count := l.nextFeeds(0); count != 3 {
		t.Fatalf("%d feeds after a light frame", count)
	}
	l.credit, l.ready = l.window/4, l.ready[1:]
	if during, after := l.nextFeeds(0), l.nextFeeds(lightReserveTime); during != 0 || after != 2 {
		t.Errorf("%d heavy feeds use reserved credit, and %d after the reservation", during, after)
	}
	if l.credit, l.window = readBytesMax*3/4, readBytesMax; l.nextFeeds(0) != 2 {
		t.Error("heavy feeds wait for a grant that is not due")
	}
}
