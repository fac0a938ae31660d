package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"ringlog/meta"
)

// report is what brokers know beyond the metadata.
type report struct {
	// Partitions has those that have a responding leader, by topic id and partition.
	Partitions map[string]map[int32]PartitionStatus
	Polls      map[string]pollReport
	// Tails is like Partitions, for topics that had no id at the source.
	Tails map[string]map[int32]tail `json:",omitempty"`
}

type pollReport struct {
	Polled           polled
	GroupsAgeSeconds *float64
}

// localReport describes the partitions that this broker leads.
func (s *Service) localReport() report {
	r := report{map[string]map[int32]PartitionStatus{}, map[string]pollReport{}, map[string]map[int32]tail{}}
	image, now := s.broker.Image(), time.Now()
	for _, m := range image.Mirrors() {
		l := s.link(m.Name)
		if l == nil {
			continue
		}
		l.mu.Lock()
		poll := pollReport{Polled: l.polled}
		for topic := range image.MirrorTopics(m.Name) {
			led := map[int32]PartitionStatus{}
			for i := range topic.Partitions {
				if p := l.partitions[partitionKey{topic.ID, int32(i), topic.Partitions[i].LeaderEpoch}]; p != nil {
					led[p.id] = l.describe(p, m, topic, now)
					if p.sourceID.IsZero() && p.tail.Offset >= p.progress.sourceStart {
						r.putTail(topic.ID.String(), p.id, p.tail)
					}
				}
			}
			r.Partitions[topic.ID.String()] = led
		}
		l.mu.Unlock()
		if !poll.Polled.groupsAt.IsZero() {
			poll.GroupsAgeSeconds = new(now.Sub(poll.Polled.groupsAt).Seconds())
		}
		if poll.GroupsAgeSeconds != nil || len(poll.Polled.Notes) > 0 {
			r.Polls[m.Name] = poll
		}
	}
	return r
}

func (r report) putTail(topic string, id int32, t tail) {
	if !t.known() {
		return
	}
	if r.Tails[topic] == nil {
		r.Tails[topic] = map[int32]tail{}
	}
	r.Tails[topic][id] = t
}

// storedStatus is what metadata alone says about a partition.
func storedStatus(m *meta.Mirror, topic *meta.Topic, id int32) PartitionStatus {
	state := topic.Mirror.Partition(id)
	status := PartitionStatus{Partition: id, Leader: topic.Partitions[id].Leader, End: -1, StableEnd: -1, SourceEnd: -1, LostFrom: -1, LostTo: -1, Aborted: state.Aborted}
	if status.LostRecords = state.Lost; state.Lost > 0 {
		status.LostFrom, status.LostTo = state.LostFrom, state.LostTo-1
	}
	if state.Fault == meta.MirrorDiverged {
		status.DivergedAt = &state.FaultOffset
	}
	switch {
	case topic.Mirror.Phase == meta.MirrorPromoted:
		if faulted(state) {
			_, status.Detail = faultCause(state)
		}
		status.State, status.End, status.StableEnd, status.CopiedRecords = StatePromoted, state.End, state.End, max(state.End-state.From-state.Lost, 0)
	case topic.Mirror.Phase == meta.MirrorStopping:
		if status.State = StateStopping; state.SealedEpoch != topic.Partitions[id].LeaderEpoch {
			status.Detail = "it waits for a leader and min.insync.replicas replicas in sync"
		}
	case state.Fault != meta.NoMirrorFault:
		status.State, status.Detail = describeFault(state)
	case m.Paused || topic.Mirror.Paused:
		status.State = StatePaused
	default:
		status.State, status.Detail = StateOffline, "it has no leader that responds in this cluster"
	}
	return status
}

// describe adds what the leader knows to storedStatus. REQUIRES: mu is held.
func (l *link) describe(p *partition, m *meta.Mirror, topic *meta.Topic, now time.Time) PartitionStatus {
	status, state := storedStatus(m, topic, p.id), topic.Mirror.Partition(p.id)
	log, err := l.broker.MirrorLog(p.topic, p.id, p.epoch)
	if err != nil {
		if status.State == StateOffline {
			status.Detail = err.Error()
		}
		return status
	}
	f, age := log.Frontiers(), now.Sub(p.progress.contactAt)
	status.End, status.StableEnd, status.CopiedRecords = f.HighWatermark, f.Stable, max(f.HighWatermark-state.From-state.Lost, 0)
	if !p.progress.contactAt.IsZero() {
		status.SourceEnd, status.LastKnownLag, status.ContactAgeSeconds = p.progress.sourceEnd, new(p.progress.lag(f.HighWatermark)), new(age.Seconds())
	}
	switch {
	case status.State != StateOffline:
	case p.err != nil:
		status.State, status.Detail = stateOf(p.err), p.err.Error()
	case p.auditing && p.auditErr != nil:
		status.State, status.Detail = StateRetrying, fmt.Sprint("checking for missed tombstones again, after: ", p.auditErr)
	case p.auditing:
		status.State, status.Detail = StateStarting, "the copy is further behind than delete.retention.ms and is being checked for missed tombstones"
	case !p.verified || p.comparing || p.progress.contactAt.IsZero():
		status.State, status.Detail = StateStarting, ""
	case age > contactAgeMax && now.Sub(l.freeAt) > contactAgeMax:
		status.State, status.Detail = StateRetrying, fmt.Sprintf("nothing was fetched for %.0f s: the source or the local disks do not respond", age.Seconds())
	default:
		status.State, status.Detail, status.LagRecords, status.LagSeconds = StateMirroring, "", status.LastKnownLag, new(0.0)
		status.BytesPerSecond, status.GainPerSecond = p.progress.bytesPerSecond, p.progress.gain
		if p.progress.settle(f.HighWatermark); *status.LagRecords > 0 {
			clock := moment{at: time.Now(), millis: l.broker.Now()}
			*status.LagSeconds = float64(clock.millis-max(clock.stamp(p.progress.syncedAt), state.SyncedMillis)) / 1000
		}
		if now.Sub(p.throttledAt) < contactAgeMax {
			status.Detail = "a quota of the source limits the rate"
		}
		if p.salvageErr != nil {
			status.Detail = fmt.Sprintf("the copy grows, because the source's deletions are not followed: %v; %s", p.salvageErr, salvageRemedy)
		}
		status.estimate()
	}
	return status
}

// gather merges the reports of all live brokers that respond in time.
func (s *Service) gather(ctx context.Context) report {
	all, image := s.localReport(), s.broker.Image()
	if len(image.Mirrors()) == 0 {
		return all
	}
	others := s.otherBrokers(image)
	reports, _ := s.reportCall.CallEach(ctx, others, struct{}{}) // the partitions of a broker without a report are offline
	for _, node := range others {
		maps.Copy(all.Polls, reports[node].Polls)
		all.merge(image, node, reports[node])
	}
	return all
}

// otherBrokers lists the unfenced brokers except this one.
func (s *Service) otherBrokers(image *meta.Image) (nodes []int32) {
	for _, b := range image.Brokers() {
		if !b.Fenced && b.ID != s.broker.NodeID() {
			nodes = append(nodes, b.ID)
		}
	}
	return nodes
}

// merge takes the partitions that node leads according to image.
func (r report) merge(image *meta.Image, node int32, from report) {
	for topic := range image.Topics() {
		if topic.Mirror == nil {
			continue
		}
		key := topic.ID.String()
		for id, status := range from.Partitions[key] {
			if p, ok := topic.Partition(id); ok && p.Leader == node {
				if r.Partitions[key] == nil {
					r.Partitions[key] = map[int32]PartitionStatus{}
				}
				r.Partitions[key][id] = status
				r.putTail(key, id, from.Tails[key][id])
			}
		}
	}
}

func (r report) partition(m *meta.Mirror, topic *meta.Topic, id int32) PartitionStatus {
	stored := storedStatus(m, topic, id)
	status, ok := r.Partitions[topic.ID.String()][id]
	if !ok || !copying(topic) {
		return stored
	}
	if stored.State != StateOffline { // the leader's image may be older
		status.State, status.Detail, status.LagRecords, status.LagSeconds, status.ETASeconds = stored.State, stored.Detail, nil, nil, nil
	}
	return status
}

// ends returns the committed end of each partition whose leader has confirmed that the source's offsets mean the same records.
func (r report) ends(topics []*meta.Topic) map[partitionName]int64 {
	ends := map[partitionName]int64{}
	for _, topic := range topics {
		for id, status := range r.Partitions[topic.ID.String()] {
			if status.State == StateMirroring {
				ends[partitionName{topic.Name, id}] = status.End
			}
		}
	}
	return ends
}

// Status describes all mirrors of the cluster, in name order. It asks the other brokers, but no source.
func (s *Service) Status(ctx context.Context) []Status {
	r, image := s.gather(ctx), s.broker.Image()
	all := make([]Status, 0, len(image.Mirrors()))
	for _, m := range image.Mirrors() {
		all = append(all, r.status(m, slices.Collect(image.MirrorTopics(m.Name))))
	}
	return all
}

func (r report) status(m *meta.Mirror, topics []*meta.Topic) Status {
	poll := r.Polls[m.Name]
	status := Status{
		Name: m.Name, Source: m.Source, SourceCluster: m.SourceClusterID, TopicPattern: m.TopicPattern, GroupPattern: m.GroupPattern, BytesPerSecondMax: m.BytesPerSecond,
		Groups: poll.Polled.Groups, GroupsAgeSeconds: poll.GroupsAgeSeconds, Notes: append([]string{}, poll.Polled.Notes...), Topics: []TopicStatus{},
	}
	var ofTopics []Summary
	for _, topic := range topics {
		t, parts := TopicStatus{Name: topic.Name}, make([]Summary, len(topic.Partitions))
		for i := range topic.Partitions {
			t.Partitions = append(t.Partitions, r.partition(m, topic, int32(i)))
			if parts[i] = t.Partitions[i].Summary; parts[i].Detail != "" {
				parts[i].Detail = fmt.Sprintf("%s-%d: %s", topic.Name, i, parts[i].Detail)
			}
		}
		t.Summary = summarize(parts)
		status.Topics, ofTopics = append(status.Topics, t), append(ofTopics, t.Summary)
	}
	switch status.Summary = summarize(ofTopics); {
	case status.State != StatePromoted || m.Stopped:
	case m.Paused:
		status.State = StatePaused
	default: // it waits for topics
		status.State = StateMirroring
	}
	return status
}

// Metrics covers the partitions that one broker leads.
type Metrics struct {
	Partitions, Failing, UnknownLag int64
	// LagRecords is the sum and LagSeconds the maximum over the partitions whose lag is known.
	LagRecords int64
	LagSeconds float64
	// PollsFailing and GroupsAgeSeconds are zero except on the broker that follows topics and groups.
	PollsFailing             int64
	GroupsAgeSeconds         float64
	CopiedBytes, LostRecords int64
}

// Metrics returns the current figures.
func (s *Service) Metrics() Metrics {
	m, r := Metrics{CopiedBytes: s.copiedBytes.Load(), LostRecords: s.lostRecords.Load()}, s.localReport()
	for _, partitions := range r.Partitions {
		for _, p := range partitions {
			if m.Partitions++; p.State.Failing() {
				m.Failing++
			}
			if p.LagRecords == nil {
				m.UnknownLag++
				continue
			}
			m.LagRecords, m.LagSeconds = m.LagRecords+*p.LagRecords, max(m.LagSeconds, *p.LagSeconds)
		}
	}
	for _, poll := range r.Polls {
		if poll.Polled.Failing {
			m.PollsFailing++
		}
		if poll.GroupsAgeSeconds != nil {
			m.GroupsAgeSeconds = max(m.GroupsAgeSeconds, *poll.GroupsAgeSeconds)
		}
	}
	return m
}
