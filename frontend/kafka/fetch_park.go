package kafka

// A fetch that waits in the engine holds the memory for its response, several hundred bytes for each partition. Once half
// of the request memory is in use, a large fetch is parked instead: it keeps only its request and a watch on its logs.
// At the first record or the end of its wait, it asks for the whole amount again and reads without waiting.
//
// Parked fetches may hold half of the request memory. Beyond that, consumers poll.

import (
	"time"

	"ringlog/broker"
)

// waitParked does the waiting of a large fetch before it is started. It returns false if the connection has ended.
func (c *fetchCall) waitParked() bool {
	s, p := c.session, c.session.protocol
	wait, fullBytes, parkedBytes := c.fetch.Wait, c.holding.Bytes(), c.parkedBytes()
	c.fetch.Wait, c.pause = 0, min(wait, crowdedPause)
	if c.refused != nil || len(c.fetch.Parts) == 0 || c.fetch.BytesMin == 0 {
		return true
	}
	if !p.memory.Park(parkedBytes) {
		p.reportCrowdedFetch()
		return true
	}
	defer p.memory.Unpark(parkedBytes) // only after the wait for memory, during which nothing else counts the request

	c.guard() // a denied topic is reported without a wait
	parked := c.fetch.Park(s.ctx)
	if parked == nil {
		return true
	}
	defer parked.Close()
	c.fetch, c.pause = nil, 0
	c.places, c.inSession.wishes, c.inSession.forgotten = nil, nil, nil
	p.memory.Resize(&c.holding, min(parkedBytes, fullBytes))
	s.awaitParked(parked, wait)

	p.memory.Give(&c.holding)
	if p.memory.Take(s.ctx, &c.holding, fullBytes) != nil {
		return false
	}
	c.fetch = parked.Resume()
	return true
}

// parkedBytes is what the call holds while it is parked.
func (c *fetchCall) parkedBytes() int64 {
	const slotBytes, spanBytes = 4, 48
	return int64(len(c.fetch.Parts)*(broker.ParkedPartBytes+slotBytes) + len(c.topics)*spanBytes)
}

func (s *session) awaitParked(parked *broker.ParkedFetch, wait time.Duration) {
	s.fetching.started(s.beginFetch(parked))
	defer s.fetching.answered()
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-parked.Ready(): // also when the connection ends
	case <-timer.C:
	}
}
