package clusterstatus

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/disks"
	"ringlog/admin/health"
	"ringlog/internal/adminwire"
)

// readTag decodes the JSON of a tagged field over value, and reports whether it could.
func readTag[T any](tags *kmsg.Tags, wanted uint32, value *T) (ok bool) {
	tags.Each(func(tag uint32, encoded []byte) {
		ok = ok || tag == wanted && json.Unmarshal(encoded, value) == nil
	})
	return ok
}

// AnyBrokerFacts returns what one broker knows of itself, or no facts if it sends none.
func AnyBrokerFacts(ctx context.Context, client *kgo.Client) (facts health.Broker) {
	askFacts(ctx, client, &facts)
	return facts
}

// askFacts reports whether a broker has sent its facts.
func askFacts(ctx context.Context, broker kmsg.Requestor, facts *health.Broker) bool {
	request := kmsg.NewPtrListPartitionReassignmentsRequest()
	request.Topics = []kmsg.ListPartitionReassignmentsRequestTopic{}
	request.UnknownTags.Set(adminwire.HealthTag, []byte{1})
	response, err := request.RequestWith(ctx, broker)
	return err == nil && readTag(&response.UnknownTags, adminwire.HealthTag, facts)
}

// readFacts asks a broker about itself. Kafka discloses only its disks.
func (b *Broker) readFacts(ctx context.Context, broker *timedBroker) {
	complete := askFacts(ctx, broker, &b.facts)
	kafka := b.SupportedLevel == 1 && b.Version == "" // or a release without feature levels; level 0 is no response
	b.facts.Partial = !complete && !kafka
	if broker.timedOut {
		b.facts.Partial, b.facts.Timeout = true, broker.timeout
	}
	if b.Disks, _ = disks.Describe(ctx, broker, b.ID, false); complete {
		return
	}
	for _, d := range b.Disks {
		b.facts.Disks = append(b.facts.Disks, health.Disk{Path: d.Path, State: d.State, UsedShare: health.UsedShare(d.UsableBytes, d.TotalBytes)})
	}
}

// judge completes the facts and sets the results of health.Judge.
func (s *Status) judge(f health.Facts, topics ...kmsg.MetadataResponseTopic) {
	f.NoController, f.Controllers, f.PartitionCount = s.Controller < 0, s.Controllers, s.Partitions
	if s.FinalizationPending {
		f.PendingLevel = int(s.AvailableLevel)
	}
	var counts []int
	for _, b := range s.Brokers {
		if b.facts.PartitionCount > 0 {
			counts = append(counts, b.facts.PartitionCount)
		}
		if b.facts.ID = b.ID; b.State != Up {
			b.facts.Down = string(b.State)
		}
		f.Brokers = append(f.Brokers, b.facts)
	}
	if len(counts) > 0 { // Metadata omits the topics that the user may not describe
		f.Unchecked = max(slices.Min(counts)-s.Partitions, 0)
	}
	for i, p := range slices.Concat(s.Offline, s.UnderReplicated) {
		disputed := int64(0)
		for _, d := range p.Disputes {
			disputed = max(disputed, d.To-d.From+1)
		}
		f.Partitions = append(f.Partitions, health.Partition{DisputedOffsets: disputed, Topic: p.Topic, ID: p.Partition, Offline: i < len(s.Offline), Disputed: len(p.Disputes) > 0,
			InSync: len(p.InSync), BelowMinISR: p.replication.BelowMinISR, Established: p.replication.Established, Replicas: len(p.Replicas), Brokers: p.Replicas})
	}
	for _, topic := range topics {
		for _, p := range topic.Partitions {
			f.CountLastCopies(p.Replicas, p.ISR, s.offline(p))
		}
	}
	s.Findings, s.Notes, s.DifferingSettings = health.Judge(f), health.Notes(f), f.DifferingSettings()
	for _, p := range s.Findings {
		if p.Kind == health.PartitionsDisputed { // programs find the command to run in this text
			p.Summary += " (" + p.Remedy + ")"
		}
		if p.Unhealthy {
			s.Problems = append(s.Problems, p.Summary)
		}
	}
	s.Healthy = len(s.Problems) == 0
}
