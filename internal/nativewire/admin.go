package nativewire

// Administrative requests. Brokers up to release 0.9.0 respond with CodeUnsupported.
const (
	KindPrepareDelete Kind = iota + 40
	KindDeleteTopic
	KindDescribeGroup
	KindCreateTopicV2
)

// CreateTopicV2 is a CreateTopic that can be repeated: it also succeeds if the same token has created the topic.
type CreateTopicV2 struct {
	CreateTopic
	Token [16]byte // random; all zeros is none
}

func (m *CreateTopicV2) fields(c *Codec) {
	m.CreateTopic.fields(c)
	c.id(&m.Token)
}

// PrepareDelete requests the ID that a topic's name has now. The response is the DeleteTopic to send.
type PrepareDelete struct{ Name string }

func (m *PrepareDelete) fields(c *Codec) { c.str(&m.Name) }

// DeleteTopic deletes a topic if it still has that ID, so it can be repeated. The response is Changed.
type DeleteTopic struct {
	Name string
	ID   [16]byte
}

func (m *DeleteTopic) fields(c *Codec) {
	c.str(&m.Name)
	c.id(&m.ID)
}

// DescribeGroup asks a group's coordinator for a Group.
type DescribeGroup struct{ Group string }

func (m *DescribeGroup) fields(c *Codec) { c.str(&m.Group) }

// Group is the response to DescribeGroup.
type Group struct {
	Index   uint64 // of the metadata in which the topics were found
	Type    string // empty if there is no such group
	State   string
	Members []GroupMember
	Topics  []GroupTopic // those with an offset or a subscriber
}

func (m *Group) fields(c *Codec) {
	c.u64(&m.Index)
	c.str(&m.Type)
	c.str(&m.State)
	list(c, &m.Members, 12, nested[*GroupMember])
	list(c, &m.Topics, 22, nested[*GroupTopic])
}

// GroupMember is a member and its assignment.
type GroupMember struct {
	ID, InstanceID, ClientID, Host string
	Assigned                       []Partition
}

func (m *GroupMember) fields(c *Codec) {
	c.str(&m.ID)
	c.str(&m.InstanceID)
	c.str(&m.ClientID)
	c.str(&m.Host)
	list(c, &m.Assigned, 20, nested[*Partition])
}

// GroupTopic has a group's offsets in one topic.
type GroupTopic struct {
	Name      string
	ID        [16]byte
	Committed []int64 // by partition, -1 if there is none
}

func (m *GroupTopic) fields(c *Codec) {
	c.str(&m.Name)
	c.id(&m.ID)
	list(c, &m.Committed, 8, (*Codec).i64)
}

// KindGroupSession asks a coordinator for a GroupSession. Its request is a DescribeGroup.
const KindGroupSession Kind = 46

// GroupSession says how long a member of a consumer group may go without a heartbeat.
type GroupSession struct{ TimeoutMillis int64 }

func (m *GroupSession) fields(c *Codec) { c.i64(&m.TimeoutMillis) }
