package nativewire

// Frame kinds of work queues (share groups).
const (
	KindQueueHeartbeat Kind = iota + 35
	KindAcquire
	KindAcknowledge
)

// Outcome is what an Ack does with a record. The numbers up to Renew are Kafka's.
type Outcome uint8

// Outcomes.
const (
	Accept Outcome = iota + 1
	Release
	Reject
	Renew
	Postpone // uses no attempt; brokers up to 0.9.0 respond with CodeInvalidRequest
)

// QueueHeartbeat joins (epoch 0), stays in or leaves (epoch -1) a share group. The response is an Assignment.
type QueueHeartbeat struct {
	Member Member
	Topics []string
}

func (m *QueueHeartbeat) fields(c *Codec) {
	m.Member.fields(c)
	list(c, &m.Topics, 2, (*Codec).str)
}

// Acquire locks records for this connection. It ends the wait of the connection's previous Acquire.
type Acquire struct {
	Group      string
	RecordsMax int32
	WaitMillis int32
	Partitions []Partition
}

func (m *Acquire) fields(c *Codec) {
	c.str(&m.Group)
	c.i32(&m.RecordsMax)
	c.i32(&m.WaitMillis)
	list(c, &m.Partitions, 20, nested[*Partition])
}

// Acquired is the response to Acquire.
type Acquired struct {
	LockMillis int32
	Deliveries []Delivery
}

func (m *Acquired) fields(c *Codec) {
	c.i32(&m.LockMillis)
	list(c, &m.Deliveries, 32, nested[*Delivery])
}

// Delivery has the locked records of one partition, or an error.
type Delivery struct {
	Partition Partition
	Topic     string
	Code      Code
	Locked    []Locked
	Batches   []byte // valid batches, which may hold other records too
}

func (m *Delivery) fields(c *Codec) {
	m.Partition.fields(c)
	c.str(&m.Topic)
	c.code(&m.Code)
	list(c, &m.Locked, 18, nested[*Locked])
	c.bytes(&m.Batches)
}

// Locked is an inclusive range of offsets with the same delivery count.
type Locked struct {
	First, Last int64
	Count       int16
}

func (m *Locked) fields(c *Codec) {
	c.i64(&m.First)
	c.i64(&m.Last)
	c.i16(&m.Count)
}

// Acknowledge finishes, releases or renews records that this connection has locked.
type Acknowledge struct {
	Group   string
	Records []Ack
}

func (m *Acknowledge) fields(c *Codec) {
	c.str(&m.Group)
	list(c, &m.Records, 35, nested[*Ack])
}

// Ack is the outcome of one record.
type Ack struct {
	Partition   Partition
	Offset      int64
	Outcome     Outcome
	DelayMillis int32  // Release, where 0 selects the group's back-off, and Postpone
	Reason      string // Release and Reject only
}

func (m *Ack) fields(c *Codec) {
	m.Partition.fields(c)
	c.i64(&m.Offset)
	integer(c, &m.Outcome, 1)
	c.i32(&m.DelayMillis)
	c.str(&m.Reason)
}

// Acknowledged is the response to Acknowledge, with one code per Ack.
type Acknowledged struct{ Codes []Code }

func (m *Acknowledged) fields(c *Codec) { list(c, &m.Codes, 2, (*Codec).code) }

// bytes handles a counted byte string. A decoded one aliases the body.
func (c *Codec) bytes(v *[]byte) {
	length := uint32(len(*v))
	integer(c, &length, 4)
	if c.decoding {
		*v = c.take(int(min(length, FrameBytesMax)))
	} else {
		c.buf = append(c.buf, *v...)
	}
}
