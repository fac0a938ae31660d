package perf

import "time"

// Observer receives the events of a run, concurrently from all its connections.
type Observer interface {
	// Started is called once, when the connections are open. serverPID is 0 if unknown.
	Started(serverPID int)
	// Late reports how long after its scheduled time a waiting sender woke up.
	Late(by time.Duration)
	// Completed reports a batch that was acknowledged or consumed. Its latency is from
	// since to now; since is zero if the latency is unknown.
	Completed(since, now time.Time, records, batchBytes int64)
}
