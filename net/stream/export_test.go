package stream

// ExpireDirectGap lets the next response be written directly, however soon it follows the last.
func (l *Light) ExpireDirectGap() {
	for at := range l.connection.listener.directAt.All {
		at.Store(int64(-directGap))
	}
}
