package stream

// ExpireDirectGap lets the next response be written directly, however soon it follows the last.
func (l *Light) ExpireDirectGap() { l.connection.listener.directAt.Store(int64(-directGap)) }
