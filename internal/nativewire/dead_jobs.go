package nativewire

// Requests about the dead jobs of a queue. Any broker serves them. Brokers up to release 0.9.0 respond with CodeUnsupported.
const (
	KindCountDead Kind = iota + 60
	KindListDead
	KindRedrive
)

// CountDead asks in which partitions a queue has dead jobs.
type CountDead struct{ Group string }

func (m *CountDead) fields(c *Codec) { c.str(&m.Group) }

// DeadCounts is the response to CountDead.
type DeadCounts struct {
	IsQueue uint8 // 0 if no queue has that name
	// Partitions include those whose count is not known, and at least one of each topic that the queue reads.
	Partitions []DeadCount
}

func (m *DeadCounts) fields(c *Codec) {
	c.u8(&m.IsQueue)
	list(c, &m.Partitions, 38, nested[*DeadCount])
}

// DeadCount counts the dead jobs of one partition.
type DeadCount struct {
	Partition Partition
	Topic     string
	// Unlisted is the part of Dead that only a dead-letter topic knows.
	Dead, Unlisted int64
}

func (m *DeadCount) fields(c *Codec) {
	m.Partition.fields(c)
	c.str(&m.Topic)
	c.i64(&m.Dead)
	c.i64(&m.Unlisted)
}

// ListDead asks for the dead jobs of one partition, from an offset on.
type ListDead struct {
	Group     string
	Partition Partition
	From      int64
}

func (m *ListDead) fields(c *Codec) {
	c.str(&m.Group)
	m.Partition.fields(c)
	c.i64(&m.From)
}

// DeadList is the response to ListDead.
type DeadList struct {
	// Start is the log start, and Next the first offset that the queue has not begun.
	Start, Next int64
	More        uint8 // 1 if further jobs follow the last range
	Ranges      []DeadRange
}

func (m *DeadList) fields(c *Codec) {
	c.i64(&m.Start)
	c.i64(&m.Next)
	c.u8(&m.More)
	list(c, &m.Ranges, 22, nested[*DeadRange])
}

// DeadRange describes the dead jobs from First to Last.
type DeadRange struct {
	First, Last   int64
	Attempts      int16
	Cause, Reason string
}

func (m *DeadRange) fields(c *Codec) {
	c.i64(&m.First)
	c.i64(&m.Last)
	c.i16(&m.Attempts)
	c.str(&m.Cause)
	c.str(&m.Reason)
}

// Redrive makes those of the offsets available again that are dead jobs.
type Redrive struct {
	Group     string
	Partition Partition
	// Run is a random number of the client, and Step rises with each request. A repetition gets the first result.
	Run, Step int64
	Offsets   []int64 // ascending
}

func (m *Redrive) fields(c *Codec) {
	c.str(&m.Group)
	m.Partition.fields(c)
	c.i64(&m.Run)
	c.i64(&m.Step)
	list(c, &m.Offsets, 8, (*Codec).i64)
}

// Redriven is the response to Redrive.
type Redriven struct {
	// Handled is the length of the prefix of the offsets that was dealt with, and Revived how many of those are available now.
	Handled, Revived int32
	// Removed are no longer in the log, and Skipped were not dead.
	Removed, Skipped []int64
}

func (m *Redriven) fields(c *Codec) {
	c.i32(&m.Handled)
	c.i32(&m.Revived)
	list(c, &m.Removed, 8, (*Codec).i64)
	list(c, &m.Skipped, 8, (*Codec).i64)
}
