package group

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"ringlog/group/streams"
)

// StreamsTasks are a member's tasks by role.
type StreamsTasks struct{ Active, Standby streams.Tasks }

func (t StreamsTasks) all() []streams.Task { return slices.Concat(t.Active, t.Standby) }
func (t StreamsTasks) count() int          { return len(t.Active) + len(t.Standby) }

func (t StreamsTasks) has(task streams.Task) bool { return t.Active.Has(task) || t.Standby.Has(task) }

func (t StreamsTasks) equal(other StreamsTasks) bool {
	return t.Active.Equal(other.Active) && t.Standby.Equal(other.Standby)
}

func (t StreamsTasks) minus(other StreamsTasks) StreamsTasks {
	return StreamsTasks{t.Active.Minus(other.Active), t.Standby.Minus(other.Standby)}
}

// StreamsEndpoint is where a member serves interactive queries.
type StreamsEndpoint struct {
	Host string
	Port uint16
}

// StreamsTaskOffset is a sum of changelog offsets that a member reports for a task.
type StreamsTaskOffset struct {
	Task   streams.Task
	Offset int64
}

// StreamsProfile is what a member says about itself.
type StreamsProfile struct {
	InstanceID, RackID, ClientID, ClientHost, ProcessID string
	RebalanceTimeoutMillis, TopologyEpoch               int32
	Endpoint                                            *StreamsEndpoint
	Tags                                                []streams.KeyValue // sorted by key
}

func (p *StreamsProfile) bytes() int {
	bytes := len(p.InstanceID) + len(p.RackID) + len(p.ClientID) + len(p.ClientHost) + len(p.ProcessID)
	if p.Endpoint != nil {
		bytes += len(p.Endpoint.Host)
	}
	for _, tag := range p.Tags {
		bytes += entryHeldBytes + len(tag.Key) + len(tag.Value)
	}
	return bytes
}

func compareTags(a, b streams.KeyValue) int { return cmp.Compare(a.Key, b.Key) }

// zone joins the member's values of the given tags, and lists the tags that it lacks.
func (p *StreamsProfile) zone(keys []string) (zone string, missing []string) {
	for _, key := range keys {
		if at, found := slices.BinarySearchFunc(p.Tags, streams.KeyValue{Key: key}, compareTags); found {
			zone += p.Tags[at].Value + "\x00"
		} else {
			missing = append(missing, key)
		}
	}
	return zone, missing
}

// streamsMemberState is stored as one record. Its slices and maps are replaced, never modified.
type streamsMemberState struct {
	StreamsProfile
	// epoch is staticLeaveEpoch while a static member is away. A member that missed a response sends previous.
	epoch, previous            int32
	state                      memberState
	target, assigned, revoking StreamsTasks
	// since has the epoch in which the member got each active task that it holds.
	since map[streams.Task]int32
}

type streamsMember struct {
	id string
	streamsMemberState
	offsets, endOffsets []StreamsTaskOffset // not stored
	session, revocation timer
	pace                pace
}

func (m *streamsMember) memberID() string    { return m.id }
func (m *streamsMember) isReplaceable() bool { return m.epoch == staticLeaveEpoch }

func (m *streamsMember) bytes() int {
	return memberHeldBytes + len(m.id) + m.StreamsProfile.bytes() + entryHeldBytes*(len(m.offsets)+len(m.endOffsets))
}

func (s *streamsMemberState) held() StreamsTasks {
	return StreamsTasks{s.assigned.Active.Union(s.revoking.Active), s.assigned.Standby.Union(s.revoking.Standby)}
}

// placementHash covers what starts a rebalance. The id of a static member does not.
func (m *streamsMember) placementHash() uint64 {
	var v flexible
	v.profile(StreamsProfile{InstanceID: cmp.Or(m.InstanceID, m.id), RackID: m.RackID, ProcessID: m.ProcessID,
		TopologyEpoch: m.TopologyEpoch, Endpoint: m.Endpoint, Tags: m.Tags})
	return v.hash()
}

func (m *streamsMember) endpointHash() uint64 {
	if m.Endpoint == nil {
		return 0
	}
	var v flexible
	v.profile(StreamsProfile{Endpoint: m.Endpoint})
	v.tasks(m.assigned.Active, m.assigned.Standby)
	return v.hash()
}

// hash mixes well enough for sums of hashes to identify a set.
func (f *flexible) hash() uint64 {
	sum := sha256.Sum256(f.bytes)
	return binary.BigEndian.Uint64(sum[:])
}
