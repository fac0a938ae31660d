package share

// JobState is what a queue has done with one record.
type JobState string

// The states of a job.
const (
	// JobUnknown means that the queue has no position in the partition, or that its leader runs release 0.9.0.
	JobUnknown   JobState = ""
	JobWaiting   JobState = "waiting"
	JobInFlight  JobState = "in_flight"
	JobBackedOff JobState = "backed_off"
	JobDead      JobState = "dead"
	// JobMaybeDead is finished, and either in a mixed range or known only to a dead letter if it is dead.
	JobMaybeDead JobState = "maybe_dead"
	// JobDone was accepted, or lies before the offset at which the queue started.
	JobDone JobState = "done"
	// JobRemoved lies below the log start.
	JobRemoved JobState = "removed"
)

// Job describes one record of a queue.
type Job struct {
	State JobState `json:"state"`
	// Attempts counts the deliveries of an unfinished or dead job.
	Attempts int16 `json:"attempts,omitempty"`
	// Cause and Reason are as in DeadRange.
	Cause  string `json:"cause,omitempty"`
	Reason string `json:"reason,omitempty"`
	// DueMillis is when the back-off ends.
	DueMillis int64 `json:"due_ms,omitempty"`
	// Ahead counts the waiting jobs before one that is waiting.
	Ahead int64 `json:"ahead,omitempty"`
}

// Job describes the record at an offset of a log that begins at start.
func (p *Partition) Job(nowMillis, start, offset int64) Job {
	r := p.unfinishedAt(offset)
	switch {
	case r != nil && r.state == acquired:
		return Job{State: JobInFlight, Attempts: r.count}
	case offset < start:
		return Job{State: JobRemoved}
	case offset >= p.next:
		return Job{State: JobWaiting, Ahead: p.waitingBefore(nowMillis, offset) + offset - p.next}
	case r != nil && r.state == available && r.untilMillis > nowMillis:
		return Job{State: JobBackedOff, Attempts: r.count, DueMillis: r.untilMillis}
	case r != nil && r.state == available:
		return Job{State: JobWaiting, Attempts: r.count, Ahead: p.waitingBefore(nowMillis, offset)}
	case r == nil:
		r = p.kept.finder()(offset)
	}
	switch {
	case r != nil && r.cause != Mixed:
		return Job{State: JobDead, Attempts: r.count, Cause: r.cause.String(), Reason: r.reason}
	case r != nil || p.ledger.unlisted > 0 && !p.ledger.isExactAt(offset):
		return Job{State: JobMaybeDead}
	}
	return Job{State: JobDone}
}

// waitingBefore counts the admitted offsets below offset that can be delivered now.
func (p *Partition) waitingBefore(nowMillis, offset int64) (count int64) {
	for i := range p.runs {
		if r := &p.runs[i]; r.state == available && r.untilMillis <= nowMillis {
			count += max(min(r.last+1, offset)-r.first, 0)
		}
	}
	return count + p.waiting.ready(nowMillis, offset)
}
