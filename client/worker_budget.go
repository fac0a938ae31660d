package client

import "slices"

// budget decides how many jobs each feed of a worker may lock, so that together they stay within Concurrency plus
// Prefetch. A feed reserves all the room that there is before it asks its broker. Feeds that find none stand in line,
// so brokers that have jobs take turns. It is a pure state machine.
type budget struct {
	limit int
	// refill is how much room must be exceeded for a request to be worth its round trip.
	refill int
	// open counts the jobs whose handler has not returned, and reserved the jobs that are being asked for.
	open, reserved int
	line           []*jobFeed
}

func newBudget(config *WorkerConfig) budget {
	return budget{limit: config.Concurrency + config.Prefetch, refill: config.Prefetch / 2}
}

// wanted returns how many jobs the worker could use if no request in progress brought any.
func (b *budget) wanted() int {
	if room := b.limit - b.open; room > b.refill {
		return room
	}
	return 0
}

// reserve returns how many jobs f may ask for. If that is none, f keeps its place in line until it calls leave.
func (b *budget) reserve(f *jobFeed) int {
	room := b.wanted() - b.reserved
	if room <= b.refill || len(b.line) > 0 && b.line[0] != f {
		if !slices.Contains(b.line, f) {
			b.line = append(b.line, f)
		}
		return 0
	}
	b.leave(f)
	b.reserved += room
	return room
}

// leave takes f out of the line, and reports whether it was in it.
func (b *budget) leave(f *jobFeed) bool {
	at := slices.Index(b.line, f)
	if at >= 0 {
		b.line = slices.Delete(b.line, at, at+1)
	}
	return at >= 0
}

// admit ends a reservation, and returns how many of the jobs that have arrived fit. That is all of them, unless the
// room was given to another feed because a broker did not respond.
func (b *budget) admit(reserved, jobs int) int {
	b.reserved -= reserved
	jobs = max(min(jobs, b.limit-b.open), 0)
	b.open += jobs
	return jobs
}
