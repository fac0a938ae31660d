package expiry

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// Report is a node's response to rpc.Clock.
type Report struct {
	WallMillis int64 `json:"wall_millis"`
	// AgreedMillis is the time that was agreed on that node since it started, or 0.
	AgreedMillis int64 `json:"agreed_millis,omitempty"`
	// MetadataIndex is the last metadata entry that the node has applied.
	MetadataIndex uint64 `json:"metadata_index,omitempty"`
	// Settings are ignored for a dedicated controller.
	Settings meta.RetentionSettings `json:"settings,omitempty"`
}

// Reading is the outcome of one call.
type Reading struct {
	Report
	// At is the monotonic time halfway through the call.
	At int64
}

func (r Reading) origin() int64 { return r.WallMillis - r.At }

// Round is the input of one step.
type Round struct {
	// WallMillis and At are this node's wall and monotonic clocks.
	WallMillis, At int64
	// Members include this node, or are empty on a standalone broker.
	Members []meta.Member
	// MetadataIndex is the last metadata entry that this node has applied.
	MetadataIndex uint64
	// Readings are those of the other members that responded.
	Readings map[int32]Reading
	// SpaceShort says that a disk is about to reject appends.
	SpaceShort bool
	// Synchronized says that a time service keeps the wall clock correct. It matters only if FindsGap is true.
	Synchronized bool
	// Held are the nodes that have metadata changes which the quorum lacks, such as a longer retention.
	Held []int32
}

// Record is what a node stores for its next run. docs/internals/format/expiry.md describes it.
type Record struct {
	// Millis is the last time that the node trusted, or 0.
	Millis int64 `json:"millis"`
	// WaitedMillis is how long a node without peers has waited since a gap.
	WaitedMillis int64                            `json:"waited_millis,omitempty"`
	Peers        map[int32]meta.RetentionSettings `json:"peers,omitempty"`
	// Settings are the node's own. The Keeper leaves them to its caller.
	Settings meta.RetentionSettings `json:"settings,omitempty"`
}

// Keeper is one broker's state.
type Keeper struct {
	id    int32
	time  Time
	round Round // the last one
	// majorityUntil is the monotonic time until which the last agreement holds.
	majorityUntil int64
	// confirmed stands for a majority until there is one again.
	confirmed bool
	waited    int64
	// pausedAt is the monotonic time of the last round in which expiry ran.
	pausedAt int64
	// peers has the last settings of each broker, so that they also count while it is down.
	peers map[int32]meta.RetentionSettings
	// peerIndex is the highest metadata index among the readings of the last round, or 0.
	peerIndex uint64
	// behind says that this node may lack a change of a topic's retention that a peer has.
	behind bool
	// cutOff says that the nodes which did not respond could make such a change unnoticed.
	cutOff bool
}

// New returns a Keeper that allows no expiry before its first step.
func New(id int32, record Record, wallMillis, at int64) *Keeper {
	k := &Keeper{id: id, round: Round{WallMillis: wallMillis, At: at}, waited: record.WaitedMillis, pausedAt: at,
		peers: map[int32]meta.RetentionSettings{}}
	maps.Copy(k.peers, record.Peers)
	if k.time.origin = record.Millis - at; record.Millis <= 0 {
		k.time.origin = k.ownOrigin()
	}
	return k
}

// Time returns the current decision. Apply PeerSettings before publishing it.
func (k *Keeper) Time() Time { return k.time }

// Record returns what to store.
func (k *Keeper) Record() Record {
	return Record{Millis: k.time.origin + k.round.At, WaitedMillis: k.waited, Peers: maps.Clone(k.peers)}
}

// AgreedMillis returns Report.AgreedMillis for a monotonic time.
func (t *Time) AgreedMillis(monotonicMillis int64) int64 {
	if t.basis != agreed {
		return 0
	}
	return t.origin + monotonicMillis
}

func (k *Keeper) ownOrigin() int64 { return k.round.WallMillis - k.round.At }

// Step takes a round.
func (k *Keeper) Step(r Round) {
	elapsed := r.At - k.round.At
	k.compareMetadata(r, elapsed)
	k.round = r
	k.learnSettings()
	if len(r.Members) <= 1 && len(r.Held) == 0 {
		k.stepAlone(elapsed)
	} else {
		k.stepInCluster()
	}
	if k.behind || k.cutOff { // counted from the previous round, because the process may have been frozen since
		k.majorityUntil = min(k.majorityUntil, r.At-elapsed+behindMillis)
	}
	k.decide()
}

// compareMetadata lets a node be one recent round behind its peers, because metadata may change all the time.
func (k *Keeper) compareMetadata(r Round, elapsed int64) {
	var highest uint64
	for _, reading := range r.Readings { // any order: the result is the maximum
		highest = max(highest, reading.MetadataIndex)
	}
	follows := k.peerIndex > 0 && r.MetadataIndex >= k.peerIndex && elapsed <= recentRoundMillis && !k.cutOff
	k.behind, k.peerIndex, k.cutOff = r.MetadataIndex < highest && !follows, highest, k.silentNodesCanCommit(r)
}

// silentNodesCanCommit reports whether the members that did not respond include a majority of the voters, and a broker
// that could take a client's request to them.
func (k *Keeper) silentNodesCanCommit(r Round) bool {
	var voters, silentVoters int
	var silentBroker bool
	for _, m := range r.Members {
		_, responded := r.Readings[m.ID]
		silent := !responded && m.ID != k.id
		silentBroker = silentBroker || silent && m.Role != meta.RoleController
		if m.Voter {
			if voters++; silent {
				silentVoters++
			}
		}
	}
	return silentBroker && silentVoters >= majority(voters)
}

func (k *Keeper) decide() {
	k.time.behind = k.behind || len(k.round.Held) > 0 || k.cutOff && !k.round.SpaceShort
	k.time.doubtful = k.behind || len(k.round.Held) > 0 || k.cutOff && !k.confirmed
	switch {
	case len(k.round.Held) > 0:
		k.time.until = 0
	case k.confirmed && !k.behind:
		k.time.until = forever
	case k.settingsAgreed(): // a process that was frozen needs a new round first
		k.time.until = min(k.majorityUntil, k.round.At+behindMillis)
	default:
		k.time.until = 0
	}
	if _, runs := k.time.At(k.round.WallMillis, k.round.At); runs {
		k.pausedAt = k.round.At
	}
}

// FindsGap reports whether the round is that of a node without peers whose clock is far from the time that it last knew.
func (k *Keeper) FindsGap(r Round) bool {
	return len(r.Members) <= 1 && !near(r.WallMillis-r.At, k.time.origin, gapMillis)
}

// stepAlone cannot tell an unsynchronized clock that jumped from downtime. It gives the operator time to correct the clock.
func (k *Keeper) stepAlone(elapsed int64) {
	waiting := k.time.basis == sole
	k.time.basis, k.confirmed = sole, false
	if k.FindsGap(k.round) && !k.round.Synchronized {
		if waiting {
			k.waited += elapsed
		}
		if k.waitLeft() > 0 && !k.round.SpaceShort {
			return
		}
	}
	k.time.origin, k.waited = k.ownOrigin(), 0
}

func (k *Keeper) waitLeft() int64 {
	gap := k.ownOrigin() - k.time.origin
	return min(max(gap, -gap), waitMaxMillis) - k.waited
}

func (k *Keeper) stepInCluster() {
	origins, lent := []int64{k.ownOrigin()}, []int64(nil)
	for _, m := range k.round.Members {
		if r, ok := k.round.Readings[m.ID]; ok {
			if origins = append(origins, r.origin()); r.AgreedMillis > 0 {
				lent = append(lent, r.AgreedMillis-r.At)
			}
		}
	}
	if k.waited = 0; k.time.basis == sole {
		k.time.basis = recorded
	}
	if group := largestGroup(origins); len(group) >= majority(len(k.round.Members)) {
		k.adopt(agreed, group[(len(group)-1)/2])
		if k.confirmed = k.confirmed && (k.cutOff || !k.settingsAgreed()); !k.behind && !k.cutOff {
			k.majorityUntil = k.round.At + holdoverMillis
		}
	} else if k.time.basis != agreed && len(lent) > 0 {
		k.adopt(borrowed, slices.Max(lent))
	} else if k.time.basis == recorded {
		k.replaceSlowClock(origins)
	}
}

// replaceSlowClock takes the earliest plausible clock of a peer for stamps if this node's is behind the recorded time,
// and so is wrong. The recorded time itself is early by the node's downtime. origins are in order.
func (k *Keeper) replaceSlowClock(origins []int64) {
	if k.ownOrigin() >= k.time.origin-toleranceMillis {
		k.time.substitute = 0
	} else if i, _ := slices.BinarySearch(origins, k.time.origin); i < len(origins) {
		k.time.substitute = origins[i]
	}
}

// adopt prefers the source that is in use, so that the noise of readings does not move the time.
func (k *Keeper) adopt(from basis, origin int64) {
	own := near(k.ownOrigin(), origin, ownClockMillis/2) || k.time.own && near(k.ownOrigin(), origin, ownClockMillis)
	if own {
		origin = k.ownOrigin()
	} else if near(k.time.origin, origin, ownClockMillis/4) {
		origin = k.time.origin
	}
	k.time.basis, k.time.origin, k.time.own = from, origin, own
}

// largestGroup returns the most origins that lie within the tolerance, in order. Of equal groups it takes the earliest.
func largestGroup(origins []int64) (group []int64) {
	slices.Sort(origins)
	first := 0
	for last := range origins {
		for origins[last]-origins[first] > toleranceMillis {
			first++
		}
		if last+1-first > len(group) {
			group = origins[first : last+1]
		}
	}
	return group
}

func majority(count int) int { return count/2 + 1 }

// Confirm takes an operator's word for the time at the last round, and lets expiry run if this node has that time too.
func (k *Keeper) Confirm(operatorMillis int64) error {
	nowMillis, runs := k.time.At(k.round.WallMillis, k.round.At)
	if runs {
		return nil
	}
	if len(k.round.Held) > 0 {
		return fmt.Errorf("nodes %v hold metadata changes that may keep data longer; resolve that first: see ringlog cluster status", k.round.Held)
	}
	if k.behind {
		return errors.New("it lacks metadata changes that may keep data longer; restore its connection to the controllers")
	}
	if near(operatorMillis, k.round.WallMillis, toleranceMillis) {
		nowMillis = k.round.WallMillis
	} else if k.time.basis < borrowed || !near(operatorMillis, nowMillis, toleranceMillis) {
		return fmt.Errorf("its clock is %s the clock of this command; correct the wrong one", adminwire.DescribeOffset(k.round.WallMillis-operatorMillis))
	}
	origin := nowMillis - k.round.At
	if id, offset, found := k.dissenter(origin); found {
		return fmt.Errorf("the clock of node %d is %s that time; correct the wrong clock, or stop its node", id, adminwire.DescribeOffset(offset))
	}
	if k.time.basis == sole {
		k.time.origin, k.waited = origin, 0
	} else {
		k.adopt(agreed, origin)
		k.confirmed = true
	}
	k.decide()
	return nil
}

// dissenter returns the first peer of the last round whose clock is far from origin.
func (k *Keeper) dissenter(origin int64) (id int32, offset int64, found bool) {
	for _, m := range k.round.Members {
		if r, ok := k.round.Readings[m.ID]; ok && !near(r.origin(), origin, toleranceMillis) {
			return m.ID, r.origin() - origin, true
		}
	}
	return 0, 0, false
}
