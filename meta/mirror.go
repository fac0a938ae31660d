package meta

import (
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"
)

// Limits of mirrors.
const (
	// mirrorsMax bounds the mirrors of a cluster.
	mirrorsMax = 64
	// SourceEpochsMax bounds MirrorPartition.Epochs.
	SourceEpochsMax = 64
)

// allEpochs is TopicConfig.MirroredBelow until the topic is promoted.
const allEpochs int32 = math.MaxInt32

var (
	// ErrMirrored is returned for a write to a topic that a mirror still copies.
	ErrMirrored = errors.New("meta: the topic is a read-only mirror")

	errStaleMirror = fmt.Errorf("%w: the mirror has changed", ErrInvalidRequest)
)

var brokerMirrorConfigs = []*ConfigKey{
	{Name: "ringlog.mirror.client.files", Type: ConfigList,
		Documentation: "Comma-separated client.properties files with TLS and SASL settings for the sources of mirrors. Each applies only to the addresses in its bootstrap.servers."},
}

// Mirror copies topics from another cluster. It is immutable and holds no credentials.
type Mirror struct {
	Name string
	// ID is the index of the command that created it.
	ID uint64
	// Source has the bootstrap addresses of the cluster SourceClusterID.
	Source          []string
	SourceClusterID string
	// Secured says that brokers connect only with a client file for Source.
	Secured bool
	// TopicPattern and GroupPattern are regular expressions for whole names.
	TopicPattern, GroupPattern string
	// BytesPerSecond limits what each broker fetches; 0 is no limit.
	BytesPerSecond int64
	// IntervalMillis is how often topics, settings and group offsets are polled.
	IntervalMillis int64
	// ReplicationFactor is that of new topics, or -1 for the broker's default.
	ReplicationFactor int16

	Paused bool
	// Stopped says that the whole mirror was promoted, so it creates no more topics.
	Stopped bool
	// Released are the sorted names of topics that were promoted or dropped, and are not mirrored again.
	Released []string
}

// MirrorPhase is how far a mirrored topic is on its way to accepting writes. The numbers are stored.
type MirrorPhase uint8

// The phases, in order. Each transition raises the leader epochs, which fences appends of the phase before.
const (
	MirrorCopying  MirrorPhase = iota
	MirrorStopping             // leaders abort open transactions and seal their partitions
	MirrorPromoted
)

// TopicMirror is the state of a topic that a mirror created. It is immutable and outlives the mirror.
type TopicMirror struct {
	// Name is that of the mirror, or "" once the mirror is deleted.
	Name string
	// SourceID is zero if the source has no topic ids.
	SourceID TopicID
	Phase    MirrorPhase
	Paused   bool
	// PromotionEpoch is the first leader epoch of local writes. All batches below it came from the source.
	PromotionEpoch int32
	// Partitions may be shorter than the topic's: use Partition.
	Partitions []MirrorPartition
}

// Partition returns the state of a partition, which is zero until its first report.
func (t *TopicMirror) Partition(id int32) MirrorPartition {
	if int(id) < len(t.Partitions) {
		return t.Partitions[id]
	}
	return MirrorPartition{}
}

// MirrorFault is why a partition can never continue its copy. The numbers are stored.
type MirrorFault uint8

// The faults of a mirrored partition.
const (
	NoMirrorFault MirrorFault = iota
	// MirrorDiverged: the source lacks the mirrored record at FaultOffset, or has another.
	MirrorDiverged
	// MirrorLostMarkers: the source deleted records at FaultOffset while a mirrored transaction was open.
	MirrorLostMarkers
	// MirrorLostTombstones: compaction at the source may have removed tombstones or markers after FaultOffset.
	MirrorLostTombstones
)

// MirrorPartition is what a partition's leader must remember beyond the log.
type MirrorPartition struct {
	// Version counts the reports.
	Version uint64
	// From is the source's start offset when the copy began.
	From int64
	// Epochs are the source's leader epochs, by ascending start offset.
	Epochs []SourceEpoch
	// SyncedMillis is a time at which the copy began or was complete.
	SyncedMillis int64
	// Lost counts the offsets that the source deleted before they were copied. The last such gap is [LostFrom, LostTo).
	Lost, LostFrom, LostTo int64

	Fault       MirrorFault
	FaultOffset int64

	// SealedEpoch is the leader epoch under which the log was complete and had no open transaction, or 0.
	SealedEpoch int32
	// End is the offset after the last mirrored record. Aborted counts the abort markers that follow it.
	End     int64
	Aborted int32
}

// SourceEpoch says that the offsets from Start on have that leader epoch at the source; -1 is unknown.
type SourceEpoch struct {
	Epoch int32
	Start int64
}

// ReadOnly reports whether only a mirror may write to the topic.
func (t *Topic) ReadOnly() bool { return t.Mirror != nil && t.Mirror.Phase != MirrorPromoted }

// CheckWritable returns an ErrMirrored that names the mirror of a read-only topic, and nil for any other.
func (t *Topic) CheckWritable() error {
	if !t.ReadOnly() {
		return nil
	}
	return fmt.Errorf("%w: mirror %s copies %s; to write to it, run ringlog mirror promote %[2]s", ErrMirrored, t.Mirror.Name, t.Name)
}

func (t *Topic) mirroredBelow() int32 {
	if t.ReadOnly() {
		return allEpochs
	}
	return t.firstLocalEpoch()
}

func (t *Topic) firstLocalEpoch() int32 {
	if t.Mirror == nil {
		return 0
	}
	return t.Mirror.PromotionEpoch
}

// Mirrors returns all mirrors in name order. They must not be modified.
func (i *Image) Mirrors() []*Mirror { return i.mirrors }

// Mirror returns the mirror of that name.
func (i *Image) Mirror(name string) (*Mirror, bool) {
	if at, found := slices.BinarySearchFunc(i.mirrors, name, compareMirror); found {
		return i.mirrors[at], true
	}
	return nil, false
}

// MirrorTopics iterates over the topics of a mirror in name order, including promoted ones.
func (i *Image) MirrorTopics(name string) iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		for _, topic := range i.topics {
			if topic.Mirror != nil && topic.Mirror.Name == name && !yield(topic) {
				return
			}
		}
	}
}

// Releases reports whether the mirror has given up the topic of that name.
func (m *Mirror) Releases(topic string) bool {
	_, found := slices.BinarySearch(m.Released, topic)
	return found
}

func compareMirror(m *Mirror, name string) int { return strings.Compare(m.Name, name) }
