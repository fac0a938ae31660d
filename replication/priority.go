package replication

import "time"

// On a busy link, the feeds of light logs do not queue behind the others. After each large frame they get one of their own, and the
// last eighth of the credit is theirs, so they go on while the follower has no memory for heavy logs. All frames still share one
// connection.

const (
	// bulkFrameBytes is the size from which a frame takes longer than another frame would cost.
	bulkFrameBytes = readBytesMax / 4
	// lightReserveTime is how long credit stays reserved after a light feed was ready.
	lightReserveTime = 10 * time.Second
)

type lanePriority struct {
	lastFrame     int64 // its bytes of batches
	lastLight     bool  // it had only light feeds
	reservedUntil time.Duration
}

// nextFeeds returns how many of the ready feeds the next frame is read from, and moves those to the front.
func (l *lane) nextFeeds(now time.Duration) int {
	// A heavy frame can take readBytesMax. The follower renews the credit only when a quarter is used.
	reserved := now < l.reservedUntil && l.credit <= readBytesMax+l.window/8 && l.credit < l.window*3/4
	afterBulk := l.lastFrame >= bulkFrameBytes && !l.lastLight
	if l.lastLight = false; !reserved && !afterBulk {
		return len(l.ready)
	}
	light := len(l.ready)
	for i := light - 1; i >= 0; i-- { // the others keep their order
		if !l.ready[i].leader.p.state.Light {
			light--
			l.ready[i], l.ready[light] = l.ready[light], l.ready[i]
		}
	}
	if light > 0 {
		l.lastLight = true
	} else if !reserved {
		return len(l.ready)
	}
	return light
}
