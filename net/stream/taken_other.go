//go:build !linux

package stream

// bytesTaken is unknown here, so only a finished batch counts as progress.
func (c *connection) bytesTaken() uint64 { return 0 }

// bytesQueued is unknown here, so what is written counts as received.
func (c *connection) bytesQueued() (bytes uint64, open bool) { return 0, true }
