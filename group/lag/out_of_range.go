package lag

// OutOfRangeFetch is what was seen of a consumer that asked for an offset which retention had deleted. auto.offset.reset decides where such a
// consumer goes on: at the first record that is left, or at the end of the log, behind records that are still there.
type OutOfRangeFetch struct {
	// Offset is what was asked for, Start the first offset that the log held then.
	Offset, Start int64
	// Resumed is the smallest offset that any consumer has read from since, None when nobody has.
	Resumed int64
}

// missed is what a group went past without committing it: [from, start) was deleted, [start, until) was not. Zero is nothing.
type missed struct {
	from, start, until int64
}

// missedBy says what a group has missed whose commit went from one offset to another since, when operators were told of losses
// below toldUntil. It takes a group for one that fell only if the consumer asked for just what the group had committed, and
// counts nothing that anybody has read since.
func (f *OutOfRangeFetch) missedBy(before, now, toldUntil int64) missed {
	if f.Offset != before || now <= before {
		return missed{}
	}
	until := now
	if f.Resumed != None {
		until = min(until, f.Resumed)
	}
	from := max(before, toldUntil)
	if from >= until {
		return missed{}
	}
	return missed{from: from, start: min(max(f.Start, from), until), until: until}
}
