package meta

// Topic is one topic of an Image. It never changes; a change makes another.
type Topic struct {
	Name string
	ID   TopicID
	// Partitions are numbered by their place: Partitions[i].ID == i.
	Partitions []Partition
	// Configs are the configurations that were set on this topic, by name. What
	// holds for the others is in Defaults: see Defaults.Topic.
	Configs map[string]string
	// Internal topics are written by the broker itself (offsets, transactions).
	Internal bool
	// Mirror is nil unless a mirror created the topic.
	Mirror *TopicMirror `json:",omitempty"`
}

// Partition returns the partition numbered id.
func (t *Topic) Partition(id int32) (*Partition, bool) {
	if id < 0 || int(id) >= len(t.Partitions) {
		return nil, false
	}
	return &t.Partitions[id], true
}

// ReplicationFactor is the number of replicas of the first partition, as Kafka
// reports it for the topic.
func (t *Topic) ReplicationFactor() int { return len(t.Partitions[0].Assigned()) }

// NoLeader is a partition's Leader while no broker may lead it.
const NoLeader int32 = -1

// Partition is one partition of a topic.
type Partition struct {
	ID int32
	// LogID names the partition's log on a standalone broker. In a cluster each replica has its own: use Log.
	LogID LogID
	// Leader is a broker's id, or NoLeader.
	Leader int32
	// LeaderEpoch rises whenever a broker becomes leader, be it again after its
	// restart, so that no two processes append under the same epoch. It never falls.
	LeaderEpoch int32
	// PartitionEpoch rises with every change of the partition.
	PartitionEpoch int32
	// Replicas are brokers' ids; the first is the preferred leader.
	Replicas []int32
	// ISR are the replicas that hold all that is committed.
	ISR []int32
	// Reached is an offset that the partition's log has reached, from ReplaceLostLog or RecordReached, or 0.
	Reached int64 `json:",omitempty"`
	// Unused are the latest ranges that ReplaceLostLog has skipped, ascending.
	Unused []UnusedOffsets `json:",omitempty"`

	// The remaining fields are set in clusters only.

	// Gaps are the offsets that an operator has given up.
	Gaps []Gap `json:",omitempty"`
	// GapMarkers are the transaction markers in Gaps, in no order.
	GapMarkers []GapMarker `json:",omitempty"`
	// GapTransactions are the transactions that reach into Gaps, in no order.
	GapTransactions []GapTransaction `json:",omitempty"`
	// Logs has the log of each of Replicas.
	Logs []ReplicaLog `json:",omitempty"`
	// ELR are replicas outside the ISR that still hold all committed records and may lead (KIP-966).
	ELR []int32 `json:",omitempty"`
	// MinISR is how many members the ISR needs for the high watermark to advance.
	MinISR int32 `json:",omitempty"`
	// UncleanEpoch is the leader epoch of the last unclean election, or 0.
	UncleanEpoch int32 `json:",omitempty"`
	// Original and Target are the replicas before and after the reassignment in progress. Replicas includes both.
	Original, Target []int32 `json:",omitempty"`

	// The next fields need FeatureComparedElections.

	// Unverified are members of the ELR that lead only after a comparison of the logs, usually because they restarted.
	Unverified []int32 `json:",omitempty"`
	// Uncompared replicas were absent from the last comparison, and ask for one before they truncate.
	Uncompared []int32 `json:",omitempty"`
	// Resynced says that all replicas have been in sync since the last unclean election.
	Resynced bool `json:",omitempty"`
	// Disputes has at most one entry for each replica outside the ISR.
	Disputes []Dispute `json:",omitempty"`

	// The remaining fields need FeatureReviewedReplicas, with which Reviews replaces Uncompared.

	// Reviews has at most one entry for each replica outside the ISR.
	Reviews []Review `json:",omitempty"`
	// UnprovenEpoch is the last leader epoch whose leader was not known to hold all that the other replicas had committed.
	UnprovenEpoch int32 `json:",omitempty"`
	// UncommittedEpoch, unless 0, began with a compared election after which the ISR has never reached MinISR. No batch
	// of this or a later epoch is committed.
	UncommittedEpoch int32 `json:",omitempty"`
	// Deleted is the last deletion of records by a user, which every replica repeats.
	Deleted Deletion `json:",omitzero"`
	// Compacted is the offset below which replicas may have removed tombstones, and the leader epoch that set it.
	Compacted Deletion `json:",omitzero"`
}

// MinInSync is how many replicas have to be in sync for acks=all, where min.insync.replicas is minimum.
// Nobody waits for replicas that the partition does not have. In a cluster MinISR decides.
func (p *Partition) MinInSync(minimum int32) int {
	if p.MinISR > 0 {
		return int(p.MinISR)
	}
	return min(int(minimum), len(p.Replicas))
}

// Broker is one broker as it last started.
type Broker struct {
	ID   int32
	Host string // where clients reach it
	Port int32
	Rack *string // nil when it has none
	// Epoch is the index of the command that started it; it tells one start of
	// a broker from the next.
	Epoch int64
	// LeaderEpoch is what that start granted for the partitions it leads.
	LeaderEpoch int32
	// DirectoryID names the data directory it runs on; another one under the same
	// broker id is a broker that lost its data.
	DirectoryID [16]byte
	// Endpoints are its named Kafka listeners, or nil. The pointer keeps Broker comparable.
	Endpoints *[]Endpoint `json:",omitempty"`
	// Native is the host:port of its native listener, or "".
	Native string `json:",omitempty"`
	// MinISR is its own min.insync.replicas: see Image.MinISR.
	MinISR int32 `json:",omitempty"`
	// Fenced brokers lead nothing and are in no ISR. Stopped ones stay fenced until they register again.
	Fenced, Stopped bool `json:",omitempty"`
	// OfflineLogs are its logs on offline disks, in order, or nil: see Image.OnOfflineDisk.
	OfflineLogs *[]LogID `json:",omitempty"`
	// Unreachable are the brokers that it cannot connect to, in order, or nil: see Image.CannotReach.
	Unreachable *[]int32 `json:",omitempty"`
}

// Endpoint is the advertised address of a named listener.
type Endpoint struct {
	Name, Host string
	Port       int32
}

// Endpoint returns the address of the named listener. If there is none, it returns Host, Port and false.
func (b *Broker) Endpoint(listener string) (host string, port int32, ok bool) {
	for _, e := range b.endpoints() {
		if e.Name == listener {
			return e.Host, e.Port, true
		}
	}
	return b.Host, b.Port, false
}

func (b *Broker) endpoints() []Endpoint {
	if b.Endpoints == nil {
		return nil
	}
	return *b.Endpoints
}

func (b *Broker) setEndpoints(endpoints []Endpoint) {
	if len(endpoints) > 0 {
		b.Endpoints = &endpoints
	}
}

func (b *Broker) differs(old *Broker) bool { return b.Epoch != old.Epoch || b.Fenced != old.Fenced }
