// Package clusterstatus gathers the facts for package health through the Kafka protocol.
//
// This package is implementation, and can change in any release.
package clusterstatus

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/disks"
	"ringlog/admin/health"
	"ringlog/broker/mirror"
	"ringlog/internal/adminwire"
)

// Status is a cluster's health as one of its brokers sees it.
type Status struct {
	ClusterID       string      `json:"cluster_id"`
	Healthy         bool        `json:"healthy"`
	Problems        []string    `json:"problems"`
	Controller      int32       `json:"controller"` // -1: none
	Brokers         []*Broker   `json:"brokers"`
	Partitions      int         `json:"partitions"`
	UnderReplicated []Partition `json:"under_replicated_partitions"`
	Offline         []Partition `json:"offline_partitions"`
	// FeatureLevel is the finalized level, and AvailableLevel the highest that a broker supports. Both are 0 if unknown.
	FeatureLevel        int16 `json:"feature_level"`
	AvailableLevel      int16 `json:"available_feature_level"`
	FinalizationPending bool  `json:"finalization_pending"`
	// DifferingSettings do not make a cluster unhealthy: a rolling change of a setting passes through that state.
	DifferingSettings []health.DifferingSetting `json:"differing_settings"`
	// Controllers are the nodes with process.roles=controller.
	Controllers []adminwire.Controller `json:"controllers,omitempty"`
	// pendingSettings is adminwire.Roles.PendingSettings.
	pendingSettings map[int32]map[string]string
	// Findings are all problems. Problems has the summaries of those that make the cluster unhealthy.
	Findings []health.Problem `json:"findings"`
	// Notes need no action.
	Notes []health.Problem `json:"notes,omitempty"`
}

// State is a broker's condition.
type State string

// The states. Without a quorum nobody fences a dead broker, so it stays Unreachable.
const (
	Up          State = "up"
	Fenced      State = "fenced"
	Unreachable State = "unreachable"
)

// Broker is a registered broker.
type Broker struct {
	ID             int32  `json:"id"`
	Address        string `json:"address"`
	Rack           string `json:"rack"`
	State          State  `json:"state"`
	Quorum         string `json:"quorum"` // voter or observer; empty if unknown
	Leaders        int    `json:"leaders"`
	Replicas       int    `json:"replicas"`
	Version        string `json:"version"`                 // empty if unknown
	SupportedLevel int16  `json:"supported_feature_level"` // 0 if unknown
	// Disks are without their replicas, and empty if unknown.
	Disks []disks.Disk `json:"disks,omitempty"`
	// Backlog is nil unless the broker is behind its metadata.
	Backlog *adminwire.Backlog `json:"backlog,omitempty"`

	finalizedLevel int16
	facts          health.Broker
	standalone     bool
	// firstResponse is how long it took to connect, log in and get a response.
	firstResponse time.Duration
}

// Partition is a partition that lacks a leader or an in-sync replica.
type Partition struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"`
	Replicas  []int32 `json:"replicas"`
	InSync    []int32 `json:"in_sync"`
	// Disputes keep followers out of sync until an unclean election.
	Disputes []adminwire.Dispute `json:"disputes,omitempty"`

	replication adminwire.Replication
}

// Fetch asks the first seed broker that responds, then each broker itself, with timeout for each request. That seed may
// be cut off or have a hung disk, so if there are several, the view of a broker that knows better replaces its view.
func Fetch(ctx context.Context, client *kgo.Client, timeout time.Duration) (Status, error) {
	seeds := client.SeedBrokers()
	s, err := fetchFrom(ctx, client, seeds, timeout)
	witness := s.betterInformed()
	if err != nil || witness == nil || len(seeds) == 1 {
		return s, err
	}
	if other, err := connectTo(ctx, client, witness.Address); err == nil {
		defer other.Close()
		if newer, err := fetchFrom(ctx, client, other.SeedBrokers(), timeout); err == nil && newer.ClusterID == s.ClusterID {
			return newer, nil
		}
	}
	return s, ctx.Err()
}

// betterInformed returns a broker that knows of a fencing which the status lacks, or nil. No broker may have newer
// metadata: the fenced one reports no index if it runs an older release, and the witness may be the one that is cut off.
func (s *Status) betterInformed() *Broker {
	var newest uint64
	for _, b := range s.Brokers {
		newest = max(newest, b.facts.MetadataIndex)
	}
	for _, witness := range s.Brokers {
		for _, b := range s.Brokers {
			if b.State != Fenced && witness.facts.Absences[b.ID] != "" && witness.facts.MetadataIndex == newest {
				return witness
			}
		}
	}
	return nil
}

func fetchFrom(ctx context.Context, client *kgo.Client, sources []*kgo.Broker, timeout time.Duration) (Status, error) {
	request := kmsg.NewMetadataRequest()
	request.UnknownTags.Set(adminwire.DisputeTag, []byte{1})
	source, metadata, err := firstMetadata(ctx, sources, request)
	if err != nil {
		return Status{}, fmt.Errorf("fetching metadata: %w", err)
	}
	s := Status{ClusterID: text(metadata.ClusterID), Controller: metadata.ControllerID, Problems: []string{}, UnderReplicated: []Partition{}, Offline: []Partition{}}
	for _, b := range metadata.Brokers {
		s.describe(b.NodeID, b.Host, b.Port, b.Rack).State = Up
	}
	s.probe(ctx, client, timeout)
	details := &timedBroker{broker: source, timeout: timeout}
	s.addFenced(ctx, details)
	s.addQuorum(ctx, details)
	s.addPartitions(metadata.Topics) // needs the quorum's leader
	s.addLevels()
	mirrors, _ := mirror.Send(ctx, details, mirror.Request{Op: mirror.OpStatus}) // fails where the brokers' facts are partial
	s.judge(health.Facts{FailingMirrors: mirror.Failing(mirrors.Mirrors), Waits: s.fetchWaits(ctx, client, timeout)}, metadata.Topics...)
	return s, ctx.Err()
}

// LiveBrokers returns the brokers that the first seed to respond lists.
func LiveBrokers(ctx context.Context, client *kgo.Client) ([]kmsg.MetadataResponseBroker, error) {
	_, metadata, err := firstMetadata(ctx, client.SeedBrokers(), kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
	if err != nil {
		return nil, err
	}
	return metadata.Brokers, nil
}

// firstMetadata asks all brokers at once, so that one that hangs costs no time.
func firstMetadata(ctx context.Context, brokers []*kgo.Broker, request kmsg.MetadataRequest) (*kgo.Broker, *kmsg.MetadataResponse, error) {
	type result struct {
		broker   *kgo.Broker
		metadata *kmsg.MetadataResponse
		err      error
	}
	results := make(chan result, len(brokers))
	for _, broker := range brokers {
		go func() {
			metadata, err := new(request).RequestWith(ctx, broker)
			results <- result{broker, metadata, err}
		}()
	}
	var last result
	for range brokers {
		if last = <-results; last.err == nil {
			break
		}
	}
	return last.broker, last.metadata, last.err
}

func text(optional *string) string { return *cmp.Or(optional, new("")) }

// broker returns the entry for an id. One that Metadata did not list is fenced.
func (s *Status) broker(id int32) *Broker {
	i, found := slices.BinarySearchFunc(s.Brokers, id, func(b *Broker, id int32) int { return cmp.Compare(b.ID, id) })
	if !found {
		s.Brokers = slices.Insert(s.Brokers, i, &Broker{ID: id, State: Fenced})
	}
	return s.Brokers[i]
}

func (s *Status) describe(id int32, host string, port int32, rack *string) *Broker {
	b := s.broker(id)
	b.Address, b.Rack = net.JoinHostPort(host, fmt.Sprint(port)), text(rack)
	return b
}

func (s *Status) addPartitions(topics []kmsg.MetadataResponseTopic) {
	slices.SortFunc(topics, func(a, b kmsg.MetadataResponseTopic) int {
		rank := map[bool]int{true: 1} // users' topics first
		return cmp.Or(rank[a.IsInternal]-rank[b.IsInternal], strings.Compare(text(a.Topic), text(b.Topic)))
	})
	for _, topic := range topics {
		s.Partitions += len(topic.Partitions)
		for _, p := range topic.Partitions {
			for _, id := range p.Replicas {
				s.broker(id).Replicas++
			}
			partition := Partition{text(topic.Topic), p.Partition, p.Leader, p.Replicas, append([]int32{}, p.ISR...), nil, adminwire.Replication{Established: len(p.Replicas)}}
			readTag(&p.UnknownTags, adminwire.DisputeTag, &partition.Disputes)
			readTag(&p.UnknownTags, adminwire.ReplicationTag, &partition.replication)
			if s.offline(p) {
				s.Offline = append(s.Offline, partition)
				continue
			}
			s.broker(p.Leader).Leaders++
			if len(p.ISR) < len(p.Replicas) {
				s.UnderReplicated = append(s.UnderReplicated, partition)
			}
		}
	}
}

// offline includes partitions whose leader is gone while no controller can replace it.
func (s *Status) offline(p kmsg.MetadataResponseTopicPartition) bool {
	return p.Leader < 0 || slices.Contains(p.OfflineReplicas, p.Leader) || s.Controller < 0 && s.broker(p.Leader).State != Up
}

func (s *Status) probe(ctx context.Context, client *kgo.Client, timeout time.Duration) {
	var probes sync.WaitGroup
	for _, b := range s.Brokers {
		probes.Go(func() {
			if b.State == Up && !b.responds(ctx, client, timeout) {
				b.State = Unreachable
			}
		})
	}
	probes.Wait()
}

// connectTo returns a client with the options of another and one seed. It gets its own list of codecs, because NewClient
// writes to that list and probes run concurrently.
func connectTo(ctx context.Context, like *kgo.Client, address string) (*kgo.Client, error) {
	return kgo.NewClient(append(slices.Clone(like.Opts()), kgo.SeedBrokers(address), kgo.WithContext(ctx), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

func (b *Broker) responds(ctx context.Context, like *kgo.Client, timeout time.Duration) bool {
	client, err := connectTo(ctx, like, b.Address)
	if err != nil {
		return false
	}
	defer client.Close()
	broker, started := &timedBroker{broker: client.SeedBrokers()[0], timeout: timeout}, time.Now()
	if _, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, broker); err != nil {
		return false
	}
	b.firstResponse = time.Since(started)
	b.readVersions(ctx, broker)
	b.readSettings(ctx, broker)
	b.readFacts(ctx, broker)
	return true
}

// addFenced and addQuorum add detail that older or quorum-less clusters do not give.
func (s *Status) addFenced(ctx context.Context, source kmsg.Requestor) {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeFencedBrokers = true
	if response, err := request.RequestWith(ctx, source); err == nil {
		for _, b := range response.Brokers {
			s.describe(b.NodeID, b.Host, b.Port, b.Rack)
		}
	}
}

func describeQuorum(ctx context.Context, source kmsg.Requestor) (*kmsg.DescribeQuorumResponse, error) {
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	request.UnknownTags.Set(adminwire.RolesTag, []byte{1})
	return request.RequestWith(ctx, source)
}

// Controllers returns the dedicated controllers that a broker knows of, or none if it cannot be asked.
func Controllers(ctx context.Context, source kmsg.Requestor) []adminwire.Controller {
	response, err := describeQuorum(ctx, source)
	if err != nil {
		return nil
	}
	return adminwire.ReadRoles(response.UnknownTags.Each).Controllers
}

func (s *Status) addQuorum(ctx context.Context, source kmsg.Requestor) {
	response, err := describeQuorum(ctx, source)
	if err != nil || len(response.Topics) == 0 || len(response.Topics[0].Partitions) == 0 {
		return
	}
	members := adminwire.ReadRoles(response.UnknownTags.Each)
	s.Controllers, s.pendingSettings = members.Controllers, members.PendingSettings
	quorum, roles := response.Topics[0].Partitions[0], map[int32]string{}
	if quorum.ErrorCode == 0 { // Metadata may name any broker that forwards admin requests
		s.Controller = quorum.LeaderID
	}
	for _, replica := range quorum.Observers {
		roles[replica.ReplicaID] = "observer"
	}
	for _, replica := range quorum.CurrentVoters {
		roles[replica.ReplicaID] = "voter"
	}
	for _, b := range s.Brokers {
		b.Quorum = roles[b.ID]
	}
}
