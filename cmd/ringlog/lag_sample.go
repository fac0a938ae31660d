package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"ringlog/group/groupadmin"
	"ringlog/group/lag"
	"ringlog/internal/base/bulk"
	"ringlog/internal/base/retentiontag"
)

const (
	// lagFetchesMax is how many records are fetched at a time for their timestamps.
	lagFetchesMax = 8
	// briefRowsMax is the size up to which a brief sample has all ages.
	briefRowsMax = 8
)

// lagSeen is what was seen there, or why nothing was. It keeps the commit either way; -1 is none.
type lagSeen struct {
	observation lag.Observation
	err         error
}

type lagSample map[lag.Place]*lagSeen

// lagSampler asks any Kafka for all that package lag reckons with. It belongs to one goroutine.
type lagSampler struct {
	client *kgo.Client
	admin  *kadm.Client
	groups []string // none is all
	// brief leaves out the ages of a large sample, which cost two requests per row.
	brief bool

	// listed are the groups that the last sample is of, also those that nothing was seen of.
	listed []kadm.ListedGroup

	// timestamps are those that the sample before needed. Records do not change, so what stands still costs one fetch in all.
	timestamps map[lagRecord]*lagTimes
}

// lagRecord is a record whose timestamp matters: the first from an offset on.
type lagRecord struct {
	topic     kadm.TopicID
	partition int32
	offset    int64
}

// skips reports whether err is about a group that the user did not name, and that was deleted after it was listed.
func (s *lagSampler) skips(err error) bool { return len(s.groups) == 0 && bulk.IsDeleted(err) }

// sample looks once.
func (s *lagSampler) sample(ctx context.Context) (lagSample, error) {
	listed, err := listedGroups(ctx, s.admin, s.groups)
	if err == nil {
		listed, err = s.withoutRedrivePositions(ctx, listed)
	}
	if s.listed = listed; err != nil {
		return lagSample{}, err
	}
	return s.sampleOf(ctx, listed, s.activeMembers(ctx, listed))
}

func (s *lagSampler) sampleOf(ctx context.Context, listed []kadm.ListedGroup, members map[string]*groupadmin.Membership) (lagSample, error) {
	var names []string
	isEmpty := map[string]bool{}
	for _, group := range listed {
		if isEmpty[group.Group] = !hasMembers(group.State); !isQueue(group) {
			names = append(names, group.Group)
		}
	}
	sample, topics, read := lagSample{}, kadm.TopicsSet{}, subscribedTopics(members)
	for _, place := range read {
		topics.Add(place.Topic)
	}
	for group, response := range bulk.FetchOffsets(ctx, s.admin, names) {
		if response.Err != nil && !s.skips(response.Err) {
			return nil, groupFailure(group, response.Err)
		}
		response.Fetched.Each(func(commit kadm.OffsetResponse) {
			if commit.At >= 0 || commit.Err != nil {
				sample[lag.Place{Group: group, Topic: commit.Topic, Partition: commit.Partition}] = &lagSeen{lag.Observation{Committed: commit.At}, commit.Err}
				topics.Add(commit.Topic, commit.Partition)
				read = append(read, lag.Place{Group: group, Topic: commit.Topic})
			}
		})
	}
	if err := s.takeQueues(ctx, listed, sample, topics); err != nil || len(topics) == 0 {
		return sample, err
	}
	if err := s.takeBounds(ctx, sample, topics, read); err != nil {
		return nil, err
	}
	details, err := s.admin.ListTopicsWithInternal(ctx, topics.Topics()...)
	if err != nil {
		return nil, fmt.Errorf("listing topics: %w", err)
	}
	for place, seen := range sample {
		seen.observation.NoMembers = isEmpty[place.Group]
	}
	s.takeRetention(ctx, sample, topics, details)
	s.takeTimestamps(ctx, sample, details)
	return sample, ctx.Err()
}

// activeMembers describes the consumer groups that have members. Who may not ask that still has what is committed.
func (s *lagSampler) activeMembers(ctx context.Context, listed []kadm.ListedGroup) map[string]*groupadmin.Membership {
	return groupadmin.Describe(ctx, s.client, slices.DeleteFunc(slices.Clone(listed), func(g kadm.ListedGroup) bool { return !hasMembers(g.State) || isQueue(g) }))
}

// subscribedTopics are the topics that the members of groups read, whether anything is committed there or not: partition 0 of
// each stands for it.
func subscribedTopics(members map[string]*groupadmin.Membership) (read []lag.Place) {
	for group, m := range members {
		for topic := range m.Owners {
			read = append(read, lag.Place{Group: group, Topic: topic})
		}
	}
	return read
}

// takeBounds notes where the logs start and end, of all partitions of the topics that are read. The ends are asked for after the commits, so that nobody is ahead of a
// log that he reads.
func (s *lagSampler) takeBounds(ctx context.Context, sample lagSample, topics kadm.TopicsSet, read []lag.Place) error {
	starts, err := s.admin.ListStartOffsets(ctx, topics.Topics()...)
	if bulk.UnlessDeleted(err) != nil {
		return fmt.Errorf("listing start offsets: %w", err)
	}
	ends, err := s.admin.ListEndOffsets(ctx, topics.Topics()...)
	if bulk.UnlessDeleted(err) != nil {
		return fmt.Errorf("listing end offsets: %w", err)
	}
	// These come after the ends, so that new records do not look like an open transaction. The rest is known without them.
	stables, _ := s.admin.ListCommittedOffsets(ctx, topics.Topics()...)
	sample.addUncommitted(ends, read)
	at := time.Now()
	for place, seen := range sample {
		seen.observation.At = at
		start, hasStart := starts.Lookup(place.Topic, place.Partition)
		end, hasEnd := ends.Lookup(place.Topic, place.Partition)
		if !hasStart || !hasEnd || start.Err != nil || end.Err != nil {
			seen.err = cmp.Or(seen.err, start.Err, end.Err, errors.New("the partition is not there"))
			continue
		}
		seen.observation.Start, seen.observation.End = start.Offset, end.Offset
		if stable, ok := stables.Lookup(place.Topic, place.Partition); ok && stable.Err == nil && stable.Offset >= 0 {
			seen.observation.Unstable = max(end.Offset-stable.Offset, 0)
		}
	}
	return nil
}

// addUncommitted adds the partitions without a commit of topics that groups read.
func (s lagSample) addUncommitted(ends kadm.ListedOffsets, read []lag.Place) {
	done := map[lag.Place]bool{}
	for _, place := range read {
		if done[place] {
			continue
		}
		done[place] = true
		for place.Partition = range ends[place.Topic] {
			if s[place] == nil && place.Partition >= 0 { // -1 stands for a topic that is gone
				s[place] = &lagSeen{observation: lag.Observation{Committed: lag.None}}
			}
		}
	}
}

// takeRetention notes how long and how much logs keep, and what they hold. Who may not ask that still has the rest.
func (s *lagSampler) takeRetention(ctx context.Context, sample lagSample, topics kadm.TopicsSet, details kadm.TopicDetails) {
	configs, _ := bulk.TopicConfigs(ctx, s.admin, topics.Topics())
	limits := map[string]lag.Observation{}
	for _, resource := range configs {
		limits[resource.Name] = retentionOf(resource)
	}
	directories, _ := s.admin.DescribeAllLogDirs(ctx, topics)
	for place, seen := range sample {
		limit := limits[place.Topic]
		seen.observation.Retention, seen.observation.RetentionBytes = limit.Retention, limit.RetentionBytes
		leader := details[place.Topic].Partitions[place.Partition].Leader
		if log, ok := directories[leader].LookupPartition(place.Topic, place.Partition); ok {
			seen.observation.LogBytes = log.Size
		}
	}
}

// retentionOf reads a topic's limits. Where only compaction deletes they do not hold.
func retentionOf(resource kadm.ResourceConfig) (limits lag.Observation) {
	if resource.Err != nil {
		return limits
	}
	holds := topicConfigOf(resource, nil)
	if keep := holds.Keep().RetentionMillis; holds.Delete && keep < lag.Never.Milliseconds() {
		limits.Retention = time.Duration(keep) * time.Millisecond
	}
	if holds.Delete {
		limits.RetentionBytes = holds.RetentionBytes
	}
	return limits
}

// takeTimestamps fetches the record that comes next wherever there is one, a few at a time. What fails leaves the
// seconds unknown.
func (s *lagSampler) takeTimestamps(ctx context.Context, sample lagSample, details kadm.TopicDetails) {
	wanted, fetched := map[*lag.Observation]*lagTimes{}, map[lagRecord]*lagTimes{}
	var fetching errgroup.Group
	fetching.SetLimit(lagFetchesMax)
	for place, seen := range sample {
		o := &seen.observation
		record := lagRecord{details[place.Topic].ID, place.Partition, max(o.Committed, o.Start)}
		nearEnd := o.End-record.offset <= lag.MarkersMax || record.offset <= o.Stable() && o.Stable()-record.offset <= lag.MarkersMax
		if seen.err != nil || o.Committed < 0 || record.offset >= o.End || s.brief && len(sample) > briefRowsMax && !nearEnd {
			continue
		}
		times := fetched[record] // another group may stand there too
		if earlier := s.timestamps[record]; earlier != nil && !earlier.stamped.IsZero() {
			times = earlier
		} else if times == nil {
			times = new(lagTimes)
			fetching.Go(func() error {
				leader := details[place.Topic].Partitions[place.Partition].Leader
				*times = fetchTimes(ctx, s.client.Broker(int(leader)), place.Topic, record, o.End)
				return nil
			})
		}
		wanted[o], fetched[record] = times, times
	}
	_ = fetching.Wait()
	for o, times := range wanted {
		o.NextTimestamp, o.NextAppended, o.Markers = times.stamped, times.retainedSince, times.markers
	}
	s.timestamps = fetched
}

var errMarker = errors.New("the record is a transaction marker")

// fetchTimes finds the times of the first record below end that is not a transaction marker.
func fetchTimes(ctx context.Context, leader *kgo.Broker, topic string, record lagRecord, end int64) (times lagTimes) {
	for ; record.offset < end && times.markers < lag.MarkersMax; record.offset++ {
		stamped, err := fetchTimestamp(ctx, leader, topic, record)
		if err == nil {
			times.stamped, times.retainedSince = stamped, retainedSince(ctx, leader, topic, record, stamped)
		}
		if err != errMarker {
			break
		}
		times.markers++
	}
	return times
}

// fetchTimestamp asks a leader for one batch and returns the timestamp of its first record from the offset on.
func fetchTimestamp(ctx context.Context, leader *kgo.Broker, topic string, record lagRecord) (time.Time, error) {
	options := kgo.ProcessFetchPartitionOpts{KeepControlRecords: true, Offset: record.offset, Topic: topic, Partition: record.partition}
	records, _, err := fetchOnce(ctx, leader, record.topic, options, 1)
	switch {
	case err != nil:
		return time.Time{}, err
	case len(records) == 0:
		return time.Time{}, errors.New("there is no record")
	case records[0].Attrs.IsControl():
		return time.Time{}, errMarker
	}
	return records[0].Timestamp, nil
}

// lagTimes are a record's timestamp and the time from which its retention counts.
type lagTimes struct {
	stamped, retainedSince time.Time
	markers                int64 // that come before it
}

// retainedSince asks a leader from when a record's retention counts. It returns the zero time if
// the broker does not say, as Kafka, which counts from the timestamp.
func retainedSince(ctx context.Context, leader *kgo.Broker, topic string, record lagRecord, stamped time.Time) time.Time {
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Partition, partition.Timestamp = record.partition, -1
	retentiontag.SetRequest(&partition.UnknownTags, record.offset, stamped.UnixMilli())
	request := kmsg.NewPtrListOffsetsRequest()
	request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{partition}}}
	response, err := request.RequestWith(ctx, leader)
	if err != nil || len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return time.Time{}
	}
	return retentiontag.Response(&response.Topics[0].Partitions[0].UnknownTags)
}
