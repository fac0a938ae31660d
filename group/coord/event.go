package coord

const (
	// eventIntervalMillis is how often, in the long run, machines may log the same message: what they tell of
	// is brought about by clients, and those may be many.
	eventIntervalMillis = 1000
	// eventBurst is how many lines of it may come at once: a hundred groups that lose a member with the same
	// application are worth some names.
	eventBurst = 20
	// routineIntervalMillis replaces eventIntervalMillis for an Event that is Routine.
	routineIntervalMillis = 3_600_000
)

// eventLimits bounds what machines log, message by message; messages are constants, so there are few.
type eventLimits map[string]*eventLimit

type eventLimit struct {
	// paidMillis is the time up to which what was logged uses up the interval of each line.
	paidMillis int64
	skipped    int64
}

// allow says whether a message may be logged now, and how many were left out since the last one.
func (l eventLimits) allow(e *Event, nowMillis int64) (skipped int64, ok bool) {
	intervalMillis := int64(eventIntervalMillis)
	if e.Routine {
		intervalMillis = routineIntervalMillis
	}
	limit := l[e.Message]
	if limit == nil {
		limit = &eventLimit{}
		l[e.Message] = limit
	}
	limit.paidMillis = max(limit.paidMillis, nowMillis)
	if limit.paidMillis-nowMillis >= eventBurst*intervalMillis {
		limit.skipped++
		return 0, false
	}
	limit.paidMillis += intervalMillis
	skipped, limit.skipped = limit.skipped, 0
	return skipped, true
}

// logEvent logs a machine's event, within the limits that all workers share.
func (r *Runtime) logEvent(e *Event, partition int32) {
	r.events.Lock()
	skipped, ok := r.events.limits.allow(e, r.options.NowMillis())
	r.events.Unlock()
	if ok {
		r.log.Warn(e.Message, append(e.Attributes, "partition", partition, "skipped", skipped)...)
	}
}
