package meta

import (
	"errors"
	"fmt"
	"math"
	"slices"
)

// Errors of Recover.
var (
	// ErrRecoveredAlready is returned for metadata that Recover produced and no broker has used yet.
	ErrRecoveredAlready = errors.New("meta: the node is already recovered")
	// ErrNotMember is returned when the survivor was decommissioned or replaced.
	ErrNotMember = errors.New("meta: the node was removed from its cluster")
)

// Recovery describes how one node takes over a cluster whose quorum is lost.
type Recovery struct {
	DirectoryID [16]byte
	// Generation must be random.
	Generation [16]byte
	// UnixSeconds is the current time: see Recovery.Advance.
	UnixSeconds int64
	// Copy also forgets the brokers' client addresses, which belong to the original.
	Copy bool
	// TakeStore makes the cluster claim its remote store. Otherwise a pending takeover is canceled.
	TakeStore bool
}

const (
	// recoveryClockStart is the beginning of 2025. Seconds are counted from it so that they fit a leader epoch.
	recoveryClockStart = 1735689600
	// recoveryClockMax keeps a wrong clock from using up the leader epochs.
	recoveryClockMax = 1 << 30
	// recoveryGapSeconds is the least that a counter advances, whatever the clock says.
	recoveryGapSeconds = 1 << 16

	// No cluster sustains these rates. Epochs, terms and incarnations get one per second.
	entriesPerSecond     = 1 << 14
	producerIDsPerSecond = 1 << 20
)

// copyGenerationPrefix replaces the first random bytes of a copy's generation, which all of its nodes send in handshakes.
const copyGenerationPrefix = "copy"

// CopyGeneration marks a random generation as that of a rehearsal.
func CopyGeneration(random [16]byte) [16]byte {
	copy(random[:], copyGenerationPrefix)
	return random
}

// IsCopyGeneration reports whether a generation comes from CopyGeneration.
func IsCopyGeneration(generation [16]byte) bool {
	return string(generation[:len(copyGenerationPrefix)]) == copyGenerationPrefix
}

// Advance returns a value beyond any that lost metadata can have given to a counter, which grows by less than
// perSecond. The result follows the clock, so two recoveries from one backup do not repeat each other either.
func (r Recovery) Advance(last, perSecond uint64) uint64 {
	seconds := uint64(min(max(r.UnixSeconds-recoveryClockStart, 0), recoveryClockMax))
	return max(last+recoveryGapSeconds*perSecond, seconds*perSecond)
}

// SurvivorState is what a survivor's metadata says about its replica of a partition. No state rules out that the
// other nodes went on without it after it stopped.
type SurvivorState string

// The states of a survivor's replica. The texts appear in JSON.
const (
	// SurvivorInSync was in the ISR or the ELR.
	SurvivorInSync SurvivorState = "in_sync"
	// SurvivorShutDown was in sync until the survivor's own shutdown, which left the partition to other replicas.
	SurvivorShutDown SurvivorState = "in_sync_until_shutdown"
	// SurvivorOutOfSync had been removed from the ISR, or had not joined it yet.
	SurvivorOutOfSync SurvivorState = "out_of_sync"
	// SurvivorLogMissing was created, but is not in the data directory.
	SurvivorLogMissing SurvivorState = "log_missing"
	// SurvivorNoReplica means that the partition was stored on other nodes only.
	SurvivorNoReplica SurvivorState = "no_replica"
	// SurvivorOnBrokers means that the cluster has dedicated controllers, and that only other brokers had in-sync replicas.
	SurvivorOnBrokers SurvivorState = "on_brokers"
)

// Eligible reports whether the partition gets a leader after a recovery without an unclean election.
func (s SurvivorState) Eligible() bool {
	return s == SurvivorInSync || s == SurvivorShutDown || s == SurvivorOnBrokers
}

// SurvivorHistory is a survivor's metadata log, applied to its end. Entries that are not known to be committed
// count too, because the lost nodes may have committed them.
type SurvivorHistory struct {
	// Image is the metadata after the last entry.
	Image *Image
	// MissingLogs are the logs that the caller did not find on the survivor's disk.
	MissingLogs map[LogID]bool

	survivor int32
	// beforeShutdown precedes the survivor's controlled shutdown, as long as only other fencings and log removals have followed it.
	beforeShutdown *Image
}

// NewSurvivorHistory starts from the survivor's snapshot.
func NewSurvivorHistory(survivor int32, snapshot *Image) *SurvivorHistory {
	return &SurvivorHistory{Image: snapshot, survivor: survivor}
}

// Append applies the next entry. command is nil for an empty one.
func (h *SurvivorHistory) Append(index uint64, command Command) {
	before := h.Image
	if command == nil {
		h.Image = before.WithIndex(index)
		return
	}
	h.Image, _, _, _ = Apply(before, index, command)
	switch command.(type) {
	case RemoveTombstones, RecordSalvage, assignLoginVoters: // the survivor proposes these until its process ends
		return
	}
	switch fence, fences := command.(FenceBroker); {
	case !fences:
		h.beforeShutdown = nil
	case fence.Stopped && before.Alive(h.survivor) && !h.Image.Alive(h.survivor):
		h.beforeShutdown = before
	}
}

// State classifies a partition of Image.
func (h *SurvivorHistory) State(topic *Topic, p *Partition) SurvivorState {
	state := h.replicaState(topic, p)
	if !state.Eligible() && len(h.othersInSync(p)) > 0 && h.BrokersSurvive() {
		return SurvivorOnBrokers
	}
	return state
}

// BrokersSurvive reports whether the quorum was on dedicated controllers, so that its loss says nothing about the
// brokers' disks.
func (h *SurvivorHistory) BrokersSurvive() bool {
	return slices.ContainsFunc(h.Image.members, func(m Member) bool {
		return m.Role == RoleController && (m.Voter || m.Nominated || m.ID == h.survivor)
	})
}

func (h *SurvivorHistory) othersInSync(p *Partition) []int32 {
	return except(slices.Concat(p.ISR, p.ELR), h.survivor)
}

// replicaState classifies the survivor's own replica. A node that shut down in sync holds as much as one that was
// killed in sync, although only the first has left the ISR.
func (h *SurvivorHistory) replicaState(topic *Topic, p *Partition) SurvivorState {
	inSync := func(p *Partition) bool {
		return slices.Contains(p.ISR, h.survivor) || slices.Contains(p.ELR, h.survivor)
	}
	switch log, hosted := p.Log(h.survivor); {
	case !hosted:
		return SurvivorNoReplica
	case log.Made && h.MissingLogs[log.ID]:
		return SurvivorLogMissing
	case inSync(p):
		return SurvivorInSync
	case h.beforeShutdown != nil:
		if earlier, _ := h.beforeShutdown.TopicByID(topic.ID); inSync(&earlier.Partitions[p.ID]) {
			return SurvivorShutDown
		}
	}
	return SurvivorOutOfSync
}

// Recover returns the first image of a new generation, whose only voter is the survivor. All brokers are fenced
// and all partitions leaderless, with at most the survivor eligible, so that empty nodes can replace the others.
// With dedicated controllers, a partition that the survivor cannot lead keeps its in-sync replicas eligible.
// Members keep their directories, logs and nominations, and lose their peer addresses.
func (h *SurvivorHistory) Recover(r Recovery) (*Image, error) {
	if err := h.check(r); err != nil {
		return nil, err
	}
	next := *h.Image
	next.Index = r.Advance(next.Index, entriesPerSecond)
	next.nextProducerID = int64(r.Advance(uint64(next.nextProducerID), producerIDsPerSecond))
	next.recoveredIDs = next.nextProducerID
	next.incarnations = uint32(r.Advance(uint64(next.incarnations), 1))
	next.generation = r.Generation
	next.include(FeatureRecovery)
	next.removeTokens(func(*Token) bool { return true }) // the lost metadata may have revoked any of them
	next.members = slices.Clone(next.members)
	for n := range next.members {
		m := &next.members[n]
		m.Voter, m.PeerAddress = m.ID == h.survivor, ""
	}
	c := &change{next: &next}
	for _, b := range h.Image.Nodes() {
		fenced := *b
		fenced.Fenced, fenced.Stopped = true, true
		if r.Copy {
			fenced.Host, fenced.Port, fenced.Endpoints, fenced.Native = "", 0, nil, ""
		}
		c.putNode(&fenced)
	}
	c.updateAll(func(topic *Topic, p *Partition) {
		var eligible []int32
		if state := h.State(topic, p); state == SurvivorOnBrokers {
			eligible = h.othersInSync(p)
		} else if state.Eligible() {
			eligible = []int32{h.survivor}
		}
		p.Leader, p.ISR, p.ELR = NoLeader, nil, eligible
		p.LeaderEpoch = int32(r.Advance(uint64(p.LeaderEpoch), 1))
	})
	if r.TakeStore {
		return next.WithStoreTakeover(), nil
	}
	if store := next.RemoteStore(); store.Takeover != NoTakeover {
		store.Takeover = NoTakeover
		next.remoteStore = &store
	}
	return &next, nil
}

func (h *SurvivorHistory) check(r Recovery) error {
	switch m, known := h.Image.Member(h.survivor); {
	case !h.Image.Clustered():
		return ErrNotClustered
	case !known || m.DirectoryID != r.DirectoryID:
		return ErrNotMember
	case m.PeerAddress == "":
		return ErrRecoveredAlready
	}
	for topic, p := range h.Image.Partitions() {
		if r.Advance(uint64(p.LeaderEpoch), 1) > math.MaxInt32-recoveryGapSeconds {
			return fmt.Errorf("%w: %s-%d is at epoch %d", ErrEpochsExhausted, topic.Name, p.ID, p.LeaderEpoch)
		}
	}
	return nil
}

// ProducerIDFloor returns the first producer id of the last recovery, or 0. The epochs that lower ids have reached
// are unknown, because the transaction log may have lost records.
func (i *Image) ProducerIDFloor() int64 { return i.recoveredIDs }

// RecoveredMillis returns a time that is not before the second of the last recovery, or 0 if there was none.
func (i *Image) RecoveredMillis() int64 {
	if i.recoveredIDs == 0 {
		return 0
	}
	return (recoveryClockStart + i.recoveredIDs/producerIDsPerSecond) * 1000
}

func hasRecovery(image *Image) bool           { return image.recoveredIDs > 0 }
func encodeRecovery(e *encoder, image *Image) { e.signed(image.recoveredIDs) }
func decodeRecovery(d *decoder, image *Image) { image.recoveredIDs = d.signed() }

// BrokersWithConfigs returns all dynamic broker settings, also those of brokers that are not registered. They must not
// be modified.
func (i *Image) BrokersWithConfigs() []*BrokerConfigs { return i.brokerConfigs }
