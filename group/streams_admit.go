package group

import (
	"errors"
	"fmt"

	"ringlog/group/streams"
	"ringlog/meta"
)

// ErrInvalidTopology is returned when a member of a streams group sends a topology that cannot run.
var ErrInvalidTopology = errors.New("group: invalid streams topology")

const (
	streamsProfileBytesMax = 64 << 10
	// streamsNameBytesMax limits endpoint hosts, which every member receives, and process ids, which index every task.
	streamsNameBytesMax = 255
)

func (r *StreamsHeartbeat) sender() sender {
	return sender{r.GroupID, r.MemberID, r.Epoch, r.InstanceID, r.RackID}
}

// check validates the request without regard to the group.
func (r *StreamsHeartbeat) check(m *Machine) error {
	if err := r.sender().checkStrictly(staticLeaveEpoch); err != nil {
		return err
	}
	switch joins := r.Epoch == JoinEpoch; {
	case joins != (r.Topology != nil):
		return invalidRequest("a member sends its topology when it joins, and only then")
	case joins && r.RebalanceTimeoutMillis < 0:
		return invalidRequest("a joining member needs a rebalance timeout")
	case joins && (r.Owned == nil || r.Owned.count() > 0):
		return invalidRequest("a joining member must send empty task lists")
	case r.Epoch == staticLeaveEpoch && r.InstanceID == nil:
		return invalidRequest("only a static member can leave temporarily")
	case r.Endpoint != nil && len(r.Endpoint.Host) > streamsNameBytesMax, r.ProcessID != nil && len(*r.ProcessID) > streamsNameBytesMax:
		return invalidRequest(fmt.Sprintf("the endpoint host or the process id is longer than %d bytes", streamsNameBytesMax))
	case joins:
		return m.checkTopology(r.Topology)
	}
	return nil
}

func (m *Machine) checkTopology(topology *streams.Topology) error {
	if _, err := streams.Resolve(*topology, m.partitionCount); errors.Is(err, streams.ErrSourceRegex) {
		return invalidRequest(err.Error())
	} else if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalidTopology, err)
	}
	// Two readers of a partition would share one committed offset. This also bounds the lists of input partitions.
	inputs := 0
	for _, sub := range topology.Subtopologies {
		inputs += len(sub.Inputs())
	}
	if inputs > len(topology.Inputs()) {
		return fmt.Errorf("%w: an input topic is listed more than once", ErrInvalidTopology)
	}
	for _, name := range topology.Topics() {
		if meta.InternalTopicName(name) || meta.CheckTopicName(name) != nil {
			return fmt.Errorf("%w: topic name %q is invalid or reserved", ErrInvalidTopology, name)
		}
	}
	return nil
}

func (m *Machine) streamsGroupOf(id string) (*streamsGroup, error) {
	switch g := m.group(id); {
	case g == nil:
		return nil, fmt.Errorf("%w: %q", ErrGroupNotFound, id)
	case g.streams == nil:
		return nil, fmt.Errorf("%w: %q is not a streams group", ErrGroupNotFound, id)
	default:
		return g.streams, nil
	}
}

// admit decides on a heartbeat without changing anything. It returns the sender, or the static member that the sender
// replaces, or nil for a new member.
func (r *StreamsHeartbeat) admit(m *Machine, c call) (*streamsMember, error) {
	if err := r.check(m); err != nil {
		return nil, err
	}
	g, err := m.streamsGroupOf(r.GroupID)
	if err != nil {
		other := m.group(r.GroupID)
		if convertible := other == nil || other.isEmpty() && other.share == nil && other.consumer == nil; r.Epoch != JoinEpoch || !convertible {
			return nil, err
		}
		g = new(streamsGroup)
	}
	member, _, err := g.find(r.sender())
	if err != nil || r.Epoch < JoinEpoch {
		return member, err
	}
	switch profile := r.profile(member); {
	case profile.bytes() > streamsProfileBytesMax:
		return nil, invalidRequest(fmt.Sprintf("the member's ids and tags are larger than %d bytes", streamsProfileBytesMax))
	case c.full && (member == nil || profile.bytes() > max(member.StreamsProfile.bytes(), memberHeldBytes)):
		return nil, c.refuseFull(r.GroupID, ErrMembersFull)
	case member == nil && len(g.order) >= m.config.Streams.membersMax:
		return nil, fmt.Errorf("%w: group.streams.max.size is %d", ErrGroupFull, m.config.Streams.membersMax)
	case r.Epoch != JoinEpoch:
		return member, g.checkMember(member, r)
	case !g.isEmpty() && g.isNewTopology(r.Topology):
		return nil, invalidRequest("the topology differs from the group's: stop all instances and wait until the group is empty")
	}
	return member, nil
}

func (g *streamsGroup) isNewTopology(topology *streams.Topology) bool {
	return g.topology == nil || (g.isEmpty() || topology.Epoch >= g.topology.Epoch) && !topology.Equal(*g.topology)
}

func (g *streamsGroup) checkMember(member *streamsMember, r *StreamsHeartbeat) error {
	missedResponse := r.Epoch == member.previous && r.Epoch < member.epoch && r.Owned != nil &&
		len(r.Owned.Active.Minus(member.assigned.Active)) == 0 && r.Owned.Standby.Filter(member.assigned.has).Equal(r.Owned.Standby)
	if r.Epoch != member.epoch && !missedResponse {
		return fmt.Errorf("%w: it has epoch %d and sent %d", ErrFencedMemberEpoch, member.epoch, r.Epoch)
	}
	if r.ProcessID != nil && *r.ProcessID != member.ProcessID {
		return fmt.Errorf("%w: its process id has changed", ErrFencedMemberEpoch)
	}
	if g.resolve(); r.Owned != nil && g.resolved.Ready() {
		for _, task := range r.Owned.all() {
			if !member.assigned.has(task) && !member.revoking.has(task) && !g.resolved.Has(task) {
				return invalidRequest(fmt.Sprintf("task %.260q is not in the topology", task))
			}
		}
	}
	return nil
}
