//go:build !linux

package stream

// bytesTaken is unknown here, so only a finished batch counts as progress.
func (c *connection) bytesTaken() uint64 { return 0 }
