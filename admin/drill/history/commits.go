package history

// Commits checks the offsets fetched for a group whose only client commits rising offsets, each once.
//
// TCP keeps retransmitting a request after the client has timed out and closed the connection, and offset commits
// have no sequence numbers. Such a commit can therefore take effect after later ones, but only once.
type Commits struct {
	// Floor is the offset last acknowledged or fetched, or -1.
	Floor     int64
	abandoned map[int64]bool
}

// NewCommits returns the state of a group without an offset.
func NewCommits() *Commits { return &Commits{Floor: -1, abandoned: map[int64]bool{}} }

// Abandon records a commit that got no response.
func (c *Commits) Abandon(offset int64) { c.abandoned[offset] = true }

// Observe reports whether a fetch may return offset.
func (c *Commits) Observe(offset int64) bool {
	allowed := offset >= c.Floor || c.abandoned[offset]
	delete(c.abandoned, offset)
	c.Floor = offset
	return allowed
}
