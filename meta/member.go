package meta

import (
	"cmp"
	"fmt"
	"slices"
)

const (
	// MembersMax bounds the nodes of a cluster.
	MembersMax = 1024
	// VotersMax bounds the voters of the metadata quorum. There is one more while a voter is being replaced.
	VotersMax = 5
)

// Member is a node that replicates the metadata log. It becomes a Broker or a Controller when it registers.
type Member struct {
	ID int32
	// Incarnation is unique to this node and data directory and is never reused. The founder's is 0.
	Incarnation uint32
	DirectoryID [16]byte
	PeerAddress string
	// Voter is the node's current role in the quorum. The controller moves it towards Nominated.
	Voter, Nominated bool
	Role             Role
}

// Clustered reports whether the image describes a cluster rather than a standalone broker. It never reverts.
func (i *Image) Clustered() bool { return len(i.members) > 0 }

// Members returns all members in id order. The slice must not be changed.
func (i *Image) Members() []Member { return i.members }

// Unregistered returns the ids of the members that are neither a broker nor a dedicated controller yet.
func (i *Image) Unregistered() (ids []int32) {
	for _, m := range i.members {
		if _, registered := i.Node(m.ID); !registered && m.Role != RoleController {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// Member returns the member with that node id.
func (i *Image) Member(id int32) (Member, bool) {
	at, found := slices.BinarySearchFunc(i.members, id, compareMemberID)
	if !found {
		return Member{}, false
	}
	return i.members[at], true
}

// Retired reports whether that incarnation of a node has been removed or replaced. It is false for one that is
// newer than the image.
func (i *Image) Retired(id int32, incarnation uint32) bool {
	m, known := i.Member(id)
	return i.Clustered() && incarnation <= i.incarnations && (!known || m.Incarnation != incarnation)
}

// Cordoned reports whether a broker of a cluster takes no new replicas (KIP-1066).
func (i *Image) Cordoned(id int32) bool {
	return i.Clustered() && CordonsBroker(i.BrokerConfigs(id)["cordoned.log.dirs"])
}

// Voters returns the ids of the current voters and of the nominated ones.
func (i *Image) Voters() (current, nominated []int32) {
	for _, m := range i.members {
		if m.Voter {
			current = append(current, m.ID)
		}
		if m.Nominated {
			nominated = append(nominated, m.ID)
		}
	}
	return current, nominated
}

func compareMemberID(m Member, id int32) int { return cmp.Compare(m.ID, id) }

func (c *change) putMember(m Member) { c.next.members = with(c.next.members, m.ID, compareMemberID, m) }

// JoinCluster adds a member as a learner, or updates its address. The first one turns a standalone broker into the
// only voter of a cluster. A known id with a new directory replaces a fenced member, whose replicas are then lost.
type JoinCluster struct {
	ID          int32
	DirectoryID [16]byte
	PeerAddress string
	// Voters is the wanted size of the quorum: a new member is nominated while there are fewer.
	Voters int32
	// KeepLastCopies rejects a replacement with ErrLastCopy if the old directory has a partition's only complete replica.
	KeepLastCopies bool
}

// checkReplaceable returns an error if committed records would be lost with the broker's data directory.
func (i *Image) checkReplaceable(broker int32) error {
	var names []string
	for topic, p := range i.Partitions() {
		if (slices.Contains(p.ISR, broker) || slices.Contains(p.ELR, broker)) && p.lastCopy(broker) {
			names = append(names, fmt.Sprintf("%s-%d", topic.Name, p.ID))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("%w: the previous data directory of node %d has the last copy of %d partition(s), including %s",
		ErrLastCopy, broker, len(names), names[0])
}

func (command JoinCluster) apply(c *change) (Result, error) {
	id := command.ID
	m, known := c.next.Member(id)
	voters, nominated := c.next.Voters()
	switch {
	case id < 0 || command.PeerAddress == "":
		return nil, fmt.Errorf("%w: a member needs a node id and a peer address", ErrInvalidRequest)
	case !c.next.Clustered():
		m = Member{Voter: true, Nominated: true}
		c.updateAll(func(_ *Topic, p *Partition) { p.Logs = p.replicaLogs() })
	case known && m.DirectoryID == command.DirectoryID:
	case known && (c.next.Alive(id) || m.Voter && len(voters) == 1):
		return nil, fmt.Errorf("%w: node %d is running at %s", ErrDuplicateNode, id, m.PeerAddress)
	case !known && len(c.next.members) >= MembersMax:
		return nil, fmt.Errorf("%w: the cluster has reached its limit of %d nodes", ErrInvalidRequest, MembersMax)
	default:
		if err := c.next.checkReplaceable(id); err != nil && command.KeepLastCopies {
			return nil, err
		}
		c.next.incarnations++
		m.Incarnation, m.Voter = c.next.incarnations, false
		m.Nominated = m.Nominated || !known && len(nominated) < min(int(command.Voters), VotersMax)
		c.updateHosted(id, func(_ *Topic, p *Partition) { p.replaceLog(id, c.next.Index) })
		if b, ok := c.next.Node(id); ok {
			retired := *b
			retired.Stopped = true
			c.putNode(&retired)
		}
	}
	m.ID, m.DirectoryID, m.PeerAddress = id, command.DirectoryID, command.PeerAddress
	c.putMember(m)
	return c.applied(), nil
}

// MemberOp is what a ChangeMember does. The numbers are stored.
type MemberOp uint8

// The operations of ChangeMember.
const (
	MemberPromote MemberOp = iota // a nominated learner becomes a voter
	MemberDemote                  // a voter that is not nominated becomes a learner
	MemberRemove                  // a learner without replicas leaves the cluster
)

// ChangeMember changes the role of one incarnation of a member.
type ChangeMember struct {
	ID          int32
	Incarnation uint32
	Op          MemberOp
}

func (command ChangeMember) apply(c *change) (Result, error) {
	m, known := c.next.Member(command.ID)
	if !known || m.Incarnation != command.Incarnation {
		return nil, fmt.Errorf("%w: %d", ErrUnknownBroker, command.ID)
	}
	switch command.Op {
	case MemberPromote, MemberDemote:
		voters, _ := c.next.Voters()
		m.Voter = command.Op == MemberPromote
		if m.Voter != m.Nominated || m.Voter && len(voters) > VotersMax || !m.Voter && len(voters) == 1 {
			return nil, fmt.Errorf("%w: the role of node %d cannot change while the voters are %v", ErrInvalidRequest, m.ID, voters)
		}
	case MemberRemove:
		return c.removeMember(m)
	}
	c.putMember(m)
	return c.applied(), nil
}

func (c *change) removeMember(m Member) (Result, error) {
	if m.Voter || m.Nominated {
		return nil, fmt.Errorf("%w: node %d is a voter of the metadata quorum", ErrInvalidRequest, m.ID)
	}
	if held := c.next.replicas[m.ID]; held > 0 {
		return nil, fmt.Errorf("%w: node %d still holds %d replica(s)", ErrInvalidRequest, m.ID, held)
	}
	c.next.members = without(c.next.members, m.ID, compareMemberID)
	c.unregister(m.ID)
	gone := RemoveTombstones{Broker: m.ID}
	for _, tombstone := range c.next.tombstones {
		gone.LogIDs = append(gone.LogIDs, tombstone.LogID)
	}
	_, err := c.removeTombstones(gone)
	return c.applied(), err
}

// NominateVoters names the members that are to form the quorum. The controller gets there one change at a time.
type NominateVoters struct {
	IDs []int32
}

func (command NominateVoters) apply(c *change) (Result, error) {
	if n := len(command.IDs); n == 0 || n > VotersMax || hasDuplicates(command.IDs) {
		return nil, fmt.Errorf("%w: a quorum has 1 to %d distinct voters, not %v", ErrInvalidRequest, VotersMax, command.IDs)
	}
	alive := 0
	for _, id := range command.IDs {
		switch m, known := c.next.Member(id); {
		case !known:
			return nil, fmt.Errorf("%w: %d", ErrUnknownBroker, id)
		case m.Role == RoleBroker && !m.Nominated && !m.Voter:
			return nil, fmt.Errorf("%w: node %d has process.roles=broker and cannot become a voter; restart it with broker,controller first", ErrInvalidRequest, id)
		case c.next.Alive(id):
			alive++
		case !m.Voter:
			return nil, fmt.Errorf("%w: node %d is down and cannot become a voter", ErrInvalidRequest, id)
		}
	}
	if 2*alive <= len(command.IDs) {
		return nil, fmt.Errorf("%w: only %d of the voters %v are up, so the quorum would be lost", ErrInvalidRequest, alive, command.IDs)
	}
	c.next.members = slices.Clone(c.next.members)
	for n := range c.next.members {
		c.next.members[n].Nominated = slices.Contains(command.IDs, c.next.members[n].ID)
	}
	return c.applied(), nil
}
