package nativewire

// NoEpoch stands for a leader epoch that is not known.
const NoEpoch = -1

// ListTopics requests the names of the topics that changed after a metadata index; 0 requests all topics. It registers
// the connection for a Changed frame about any topic.
type ListTopics struct{ Since uint64 }

func (m *ListTopics) fields(c *Codec) { c.u64(&m.Since) }

// TopicList is the response to ListTopics.
type TopicList struct {
	Index    uint64
	Complete uint8 // 1: Names are all topics, not the changed ones
	Names    []string
}

func (m *TopicList) fields(c *Codec) {
	c.u64(&m.Index)
	c.u8(&m.Complete)
	list(c, &m.Names, 2, (*Codec).str)
}

// EpochEndRequest asks leaders where leader epochs end in their logs.
type EpochEndRequest struct{ Partitions []PartitionEpoch }

func (m *EpochEndRequest) fields(c *Codec) { list(c, &m.Partitions, 24, nested[*PartitionEpoch]) }

// PartitionEpoch is the leader epoch of the last batch that a consumer has read, or NoEpoch.
type PartitionEpoch struct {
	Partition Partition
	Epoch     int32
}

func (m *PartitionEpoch) fields(c *Codec) {
	m.Partition.fields(c)
	c.i32(&m.Epoch)
}

// EpochEnds is the response to EpochEndRequest, in request order.
type EpochEnds struct{ Ends []EpochEnd }

func (m *EpochEnds) fields(c *Codec) { list(c, &m.Ends, 18, nested[*EpochEnd]) }

// EpochEnd is the log's largest epoch up to the requested one, and the offset after it. Both are -1 if that is not known.
type EpochEnd struct {
	Code        Code
	LeaderEpoch int32 // the current one
	Epoch       int32
	Offset      int64
}

func (m *EpochEnd) fields(c *Codec) {
	c.code(&m.Code)
	c.i32(&m.LeaderEpoch)
	c.i32(&m.Epoch)
	c.i64(&m.Offset)
}

// SubscribeV2 is a Subscribe that followers can serve, and that drops a partition when its leader epoch changes.
type SubscribeV2 struct {
	Subscribe
	Rack    string
	Sources []Source // one per position
}

func (m *SubscribeV2) fields(c *Codec) {
	m.Subscribe.fields(c)
	c.str(&m.Rack)
	parallel(c, &m.Sources, len(m.Positions), nested[*Source])
}

// Source restricts where a subscribed partition is read from.
type Source struct {
	LeaderEpoch int32 // or NoEpoch for any
	NoRedirect  uint8 // 1: the leader serves it even if a follower is in the rack
}

func (m *Source) fields(c *Codec) {
	c.i32(&m.LeaderEpoch)
	c.u8(&m.NoRedirect)
}

// HeartbeatV2 is a Heartbeat of a static member, or of one that subscribes by regular expression. Either may be empty.
type HeartbeatV2 struct {
	Heartbeat
	InstanceID string
	Pattern    string
}

func (m *HeartbeatV2) fields(c *Codec) {
	m.Heartbeat.fields(c)
	c.str(&m.InstanceID)
	c.str(&m.Pattern)
}

// GroupOffsetsV2 is the request of CommitV2 and CommittedV2.
type GroupOffsetsV2 struct {
	GroupOffsets
	Epochs []int32 // one per position: the leader epoch of the record before it, or NoEpoch
}

func (m *GroupOffsetsV2) fields(c *Codec) {
	m.GroupOffsets.fields(c)
	parallel(c, &m.Epochs, len(m.Positions), (*Codec).i32)
}

// PositionsV2 is the response to CommitV2 and CommittedV2.
type PositionsV2 struct {
	Offsets Positions
	Epochs  []int32 // one per position
}

func (m *PositionsV2) fields(c *Codec) {
	m.Offsets.fields(c)
	parallel(c, &m.Epochs, len(m.Offsets.Positions), (*Codec).i32)
}

// parallel handles an array that has no count of its own, because it is as long as an earlier one.
func parallel[T any](c *Codec, v *[]T, count int, element func(*Codec, *T)) {
	if c.decoding {
		*v = make([]T, count)
	}
	for i := range *v {
		element(c, &(*v)[i])
	}
}
