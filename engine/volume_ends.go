package engine

// LogEnd is how much of a log was durable when its disk went offline.
type LogEnd struct {
	// Generation rises with each truncation.
	Generation uint64
	Offset     int64
}

// ExpectedEnds returns the ends of a disk's logs that have not been served since it was closed.
func (e *Engine) ExpectedEnds(index int) map[LogID]LogEnd {
	ends := make(map[LogID]LogEnd)
	for id, stored := range e.volumes[index].ends.Range {
		end := stored.(durableEnd)
		ends[id.(LogID)] = LogEnd{end.gen, end.offset}
	}
	return ends
}

// ExpectEnd restores an entry of ExpectedEnds after a restart, before the log is opened.
func (e *Engine) ExpectEnd(index int, id LogID, end LogEnd) {
	e.volumes[index].ends.Store(id, durableEnd{id.String(), end.Generation, end.Offset})
}

// OutdatedLog returns an ErrDiskOutdated if a log has failed to open with one since the disk came online.
func (e *Engine) OutdatedLog(index int) error {
	if err := e.volumes[index].life.Load().outdated.Load(); err != nil {
		return *err
	}
	return nil
}
