//go:build !linux

package stream

func (c *connection) flight() flight { return flight{} }
