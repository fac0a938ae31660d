package nativewire

// Empty is the body of Ping and of responses that carry no data.
type Empty struct{}

func (m *Empty) fields(c *Codec) {}

// Failure is the body of a response whose header has an error code.
type Failure struct{ Message string }

func (m *Failure) fields(c *Codec) { c.str(&m.Message) }

// Hello is the first request on a connection.
type Hello struct {
	Magic      int32
	VersionMin int16
	VersionMax int16
	ClientID   string
}

func (m *Hello) fields(c *Codec) {
	c.i32(&m.Magic)
	c.i16(&m.VersionMin)
	c.i16(&m.VersionMax)
	c.str(&m.ClientID)
}

// Welcome is the response to Hello.
type Welcome struct {
	Version       int16
	FrameBytesMax int32
	Mechanisms    []string // SASL mechanisms, empty if no authentication is required
}

func (m *Welcome) fields(c *Codec) {
	c.i16(&m.Version)
	c.i32(&m.FrameBytesMax)
	list(c, &m.Mechanisms, 2, (*Codec).str)
}

// MetadataRequest describes topics and registers the connection for Changed frames about them.
type MetadataRequest struct{ Topics []string }

func (m *MetadataRequest) fields(c *Codec) { list(c, &m.Topics, 2, (*Codec).str) }

// Metadata is the response to MetadataRequest.
type Metadata struct {
	ClusterID string
	Index     uint64 // position in the metadata log
	Brokers   []Broker
	Topics    []Topic
}

func (m *Metadata) fields(c *Codec) {
	c.str(&m.ClusterID)
	c.u64(&m.Index)
	list(c, &m.Brokers, 6, nested[*Broker])
	list(c, &m.Topics, 29, nested[*Topic])
}

// Broker is a member of the cluster, and the response to FindCoordinator.
type Broker struct {
	ID      int32
	Address string // empty if it has no native listener
}

func (m *Broker) fields(c *Codec) {
	c.i32(&m.ID)
	c.str(&m.Address)
}

// Topic describes one topic.
type Topic struct {
	Name          string
	Code          Code
	ID            [16]byte
	BatchBytesMax int32
	Compacted     uint8   // 1: records need a key
	Leaders       []int32 // by partition, -1 if there is none
}

func (m *Topic) fields(c *Codec) {
	c.str(&m.Name)
	c.code(&m.Code)
	c.id(&m.ID)
	c.i32(&m.BatchBytesMax)
	c.u8(&m.Compacted)
	list(c, &m.Leaders, 4, (*Codec).i32)
}

// Changed is pushed when metadata that the connection requested is out of date. It is also the response to CreateTopic.
type Changed struct{ Index uint64 }

func (m *Changed) fields(c *Codec) { c.u64(&m.Index) }

// CreateTopic creates one topic.
type CreateTopic struct {
	Name              string
	OnDemand          uint8 // 1: only if the broker creates topics automatically
	Partitions        int32
	ReplicationFactor int16
	Configs           []Config
}

func (m *CreateTopic) fields(c *Codec) {
	c.str(&m.Name)
	c.u8(&m.OnDemand)
	c.i32(&m.Partitions)
	c.i16(&m.ReplicationFactor)
	list(c, &m.Configs, 4, nested[*Config])
}

// Config is one topic setting.
type Config struct {
	Name  string
	Value string
}

func (m *Config) fields(c *Codec) {
	c.str(&m.Name)
	c.str(&m.Value)
}

// InitProducer requests a producer ID.
type InitProducer struct {
	TransactionalID string
	TimeoutMillis   int32
}

func (m *InitProducer) fields(c *Codec) {
	c.str(&m.TransactionalID)
	c.i32(&m.TimeoutMillis)
}

// Producer is the response to InitProducer.
type Producer struct {
	ID    int64
	Epoch int16
}

func (m *Producer) fields(c *Codec) {
	c.i64(&m.ID)
	c.i16(&m.Epoch)
}

// Partition identifies a partition.
type Partition struct {
	Topic  [16]byte
	Number int32
}

func (m *Partition) fields(c *Codec) {
	c.id(&m.Topic)
	c.i32(&m.Number)
}

// Produce appends one record batch.
type Produce struct {
	Partition       Partition
	Acks            int16
	TransactionalID string
	Batch           []byte
}

func (m *Produce) fields(c *Codec) {
	m.Partition.fields(c)
	c.i16(&m.Acks)
	c.str(&m.TransactionalID)
	c.rest(&m.Batch)
}

// Produced is the response to Produce.
type Produced struct {
	BaseOffset   int64
	AppendMillis int64 // -1 unless the topic uses LogAppendTime
}

func (m *Produced) fields(c *Codec) {
	c.i64(&m.BaseOffset)
	c.i64(&m.AppendMillis)
}

// Position is an offset in a partition.
type Position struct {
	Partition Partition
	Offset    int64
	Code      Code // zero in requests
}

func (m *Position) fields(c *Codec) {
	m.Partition.fields(c)
	c.i64(&m.Offset)
	c.code(&m.Code)
}

// Positions is the response to ListOffsets, Commit and Committed, in request order.
type Positions struct{ Positions []Position }

func (m *Positions) fields(c *Codec) { list(c, &m.Positions, 30, nested[*Position]) }

// ListOffsets looks up offsets. Each Offset holds a timestamp, -1 (end) or -2 (start).
type ListOffsets struct {
	Isolation uint8
	Positions []Position
}

func (m *ListOffsets) fields(c *Codec) {
	c.u8(&m.Isolation)
	list(c, &m.Positions, 30, nested[*Position])
}

// Subscribe replaces the connection's subscription.
type Subscribe struct {
	Isolation uint8
	Credit    int32
	Positions []Position
}

func (m *Subscribe) fields(c *Codec) {
	c.u8(&m.Isolation)
	c.i32(&m.Credit)
	list(c, &m.Positions, 30, nested[*Position])
}

// Credit lets the subscription named by the header ID send more bytes.
type Credit struct{ Bytes int32 }

func (m *Credit) fields(c *Codec) { c.i32(&m.Bytes) }

// Throttled is pushed when a quota makes the broker stop reading the connection.
type Throttled struct{ Millis int32 }

func (m *Throttled) fields(c *Codec) { c.i32(&m.Millis) }

// Section precedes the batches of one partition in a Records frame.
type Section struct {
	Index         int32 // into Subscribe.Positions
	Code          Code
	HighWatermark int64
	Aborted       []Aborted
	Bytes         int32
}

func (m *Section) fields(c *Codec) {
	c.i32(&m.Index)
	c.code(&m.Code)
	c.i64(&m.HighWatermark)
	list(c, &m.Aborted, 16, nested[*Aborted])
	c.i32(&m.Bytes)
}

// Aborted is an aborted transaction that overlaps a section.
type Aborted struct {
	ProducerID  int64
	FirstOffset int64
}

func (m *Aborted) fields(c *Codec) {
	c.i64(&m.ProducerID)
	c.i64(&m.FirstOffset)
}

// FindCoordinator locates the coordinator of a group (type 0).
type FindCoordinator struct {
	Type uint8
	Key  string
}

func (m *FindCoordinator) fields(c *Codec) {
	c.u8(&m.Type)
	c.str(&m.Key)
}

// Member identifies a group member. Outside a group, ID is empty and Epoch is -1.
type Member struct {
	Group string
	ID    string
	Epoch int32
}

func (m *Member) fields(c *Codec) {
	c.str(&m.Group)
	c.str(&m.ID)
	c.i32(&m.Epoch)
}

// Heartbeat joins (epoch 0), stays in or leaves (epoch -1) a group, as in KIP-848.
type Heartbeat struct {
	Member                 Member
	RebalanceTimeoutMillis int32
	Topics                 []string
	Owned                  []Partition
}

func (m *Heartbeat) fields(c *Codec) {
	m.Member.fields(c)
	c.i32(&m.RebalanceTimeoutMillis)
	list(c, &m.Topics, 2, (*Codec).str)
	list(c, &m.Owned, 20, nested[*Partition])
}

// Assignment is the response to Heartbeat.
type Assignment struct {
	Epoch          int32
	IntervalMillis int32
	Partitions     []Partition
}

func (m *Assignment) fields(c *Codec) {
	c.i32(&m.Epoch)
	c.i32(&m.IntervalMillis)
	list(c, &m.Partitions, 20, nested[*Partition])
}

// GroupOffsets is the request of Commit and Committed.
type GroupOffsets struct {
	Member    Member
	Positions []Position
}

func (m *GroupOffsets) fields(c *Codec) {
	m.Member.fields(c)
	list(c, &m.Positions, 30, nested[*Position])
}
