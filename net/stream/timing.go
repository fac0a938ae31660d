package stream

import (
	"sync/atomic"
	"time"

	"ringlog/internal/base/stages"
)

// arrival measures how long the reader has held up the frames in its block. Owner: the reader.
type arrival struct {
	stages.Arrival
	// awaitingSince is when the socket first lacked the rest of a frame, or 0.
	awaitingSince time.Duration
	// readingSince is when the reader went on during that wait, or 0 while it sleeps.
	readingSince time.Duration
	// grantedAt is when a wait for memory ended that no bytes had asked for, or 0.
	grantedAt time.Duration
}

// awaitBytes notes that the rest of a frame has not arrived.
func (a *arrival) awaitBytes() {
	if a.awaitingSince == 0 {
		a.awaitingSince = stages.Now()
	} else if a.readingSince != 0 {
		a.Reading, a.readingSince = a.Reading+stages.Now()-a.readingSince, 0
	}
}

// resume notes that the reader takes more bytes. Copies and page faults are not the client's doing.
func (a *arrival) resume() {
	if a.awaitingSince != 0 && a.readingSince == 0 {
		a.readingSince = stages.Now()
	}
}

// stopAwaiting ends that wait, because the frame is whole or the reader waits for something else.
func (a *arrival) stopAwaiting() {
	if a.awaitingSince != 0 {
		a.awaitBytes() // ends the reading
		a.Socket, a.awaitingSince = a.Socket+stages.Now()-a.awaitingSince, 0
	}
}

// gotBytes forgets a wait for memory if the connection was idle during it.
func (a *arrival) gotBytes() {
	if a.grantedAt != 0 && stages.Now()-a.grantedAt > stages.Noticeable {
		a.Memory = 0
	}
	a.grantedAt = 0
}

// addSince adds the time since began to a wait. It is meant for defer.
func addSince(wait *time.Duration, began time.Duration) { *wait += stages.Now() - began }

// Arrival implements stages.Conn.
func (c *connection) Arrival() stages.Arrival {
	a := c.reader.arrival.Arrival
	a.OnLoop = c.reader.attempt == nil // unlike heavy, it shares no cache line with the writer
	return a
}

// delivery measures the writes since the writer last had nothing to do. Owner: the writer, except for readyAt.
type delivery struct {
	readyAt   atomic.Int64
	writingAt time.Duration
	writtenAt time.Duration // while the replies of one write are released, or 0
	writing   bool
	full      bool
	own       bool // the reply that is being released has set readyAt
}

func (d *delivery) beginWrite() {
	if !d.writing {
		d.writing, d.writingAt, d.full = true, stages.Now(), false
	}
}

// beginLoopWrite is beginWrite without reading the clock. The wait for a loop and its write have the same causes.
func (d *delivery) beginLoopWrite() {
	if !d.writing {
		d.writing, d.writingAt, d.full = true, time.Duration(d.readyAt.Load()), false
	}
}

// Delivery implements stages.Conn.
func (c *connection) Delivery() stages.Delivery {
	d := &c.writer.delivery
	return stages.Delivery{ReadyAt: time.Duration(d.readyAt.Load()), Own: d.own, WritingAt: d.writingAt, Full: d.full}
}

// WrittenAt implements stages.Conn.
func (c *connection) WrittenAt() time.Duration {
	if at := c.writer.delivery.writtenAt; at != 0 {
		return at
	}
	return stages.Now()
}

func (d *delivery) beginRelease(replies int) {
	if replies > 1 {
		d.writtenAt = stages.Now()
	}
}
