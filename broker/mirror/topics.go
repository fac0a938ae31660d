package mirror

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/meta"
)

// topicsPerRequest bounds one DescribeConfigs and the metadata commands that follow from it.
const topicsPerRequest = 100

// letterSetting makes brokers protect the copies in dead letters. A mirror never turns it off.
const letterSetting = "errors.deadletterqueue.group.enable"

// retentionSettings decide what is deleted, so a local default must never stand in for one of them.
var retentionSettings = meta.MirroredSettings[:3]

// polled is the outcome of the last poll for topics and groups.
type polled struct {
	Notes    []string
	Failing  bool
	Groups   int
	groupsAt time.Time
	// letterNotes and gaps outlast the source, because a failover needs them.
	letterNotes []string
	gaps        groupGaps
}

// poll follows the source's topics and groups if this is the live broker with the lowest id.
func (l *link) poll(ctx context.Context) {
	image, m := l.broker.Image(), l.current()
	first := slices.IndexFunc(image.Brokers(), func(b *meta.Broker) bool { return !b.Fenced })
	var result polled
	if first >= 0 && image.Brokers()[first].ID == l.broker.NodeID() {
		l.mu.Lock()
		result.Groups, result.groupsAt, result.letterNotes = l.polled.Groups, l.polled.groupsAt, l.polled.letterNotes
		result.gaps = l.polled.gaps
		l.mu.Unlock()
		if !m.Paused {
			l.pollSource(ctx, m, &result)
		}
		if m.GroupPattern != "" {
			result.Notes = distinct(slices.Concat(result.Notes, result.letterNotes, result.gaps.notes))
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.polled = result
}

func (l *link) pollSource(ctx context.Context, m *meta.Mirror, result *polled) {
	began := time.Now()
	src, err := l.connect(true)
	var topics, groups findings
	if err == nil {
		topics, err = l.followTopics(ctx, src, m, nil)
	}
	if err != nil {
		result.Notes, result.Failing = []string{"topics and group offsets are not followed: " + err.Error()}, true
		return
	}
	if m.GroupPattern != "" {
		followed := slices.DeleteFunc(slices.Collect(l.broker.Image().MirrorTopics(m.Name)), func(t *meta.Topic) bool { return !copying(t) || t.Mirror.Paused })
		if result.Groups = l.followGroups(ctx, src, m, followed, &result.gaps, &groups); len(groups.problems) == 0 {
			result.groupsAt = began
		}
		if groups.settingsRead && len(groups.problems) == 0 || len(groups.letterNotes) > len(result.letterNotes) {
			result.letterNotes = clip(groups.letterNotes)
		}
	}
	result.Notes = clip(slices.Concat(topics.problems, groups.problems, topics.notes, groups.notes))
	result.Failing = len(topics.problems)+len(groups.problems) > 0
}

// findings are sentences for the operator. Problems block a promotion, and notes do not.
type findings struct {
	problems, notes []string
	// permanent says that some problem needs the operator.
	permanent bool
	// letterNotes are the notes about dead-letter topics. settingsRead says that the source has responded with the settings.
	letterNotes  []string
	settingsRead bool
	// selected, if not nil, matches the topics whose problems count.
	selected *regexp.Regexp
}

// topicProblemf adds a problem of one topic, or a note if that topic is not selected.
func (f *findings) topicProblemf(topic, format string, arguments ...any) {
	add := f.problemf
	if f.selected != nil && !f.selected.MatchString(topic) {
		add = f.notef
	}
	add("topic %s %s", topic, fmt.Sprintf(format, arguments...))
}

func (f *findings) problemf(format string, arguments ...any) {
	f.problems = append(f.problems, fmt.Sprintf(format, arguments...))
}

func (f *findings) notef(format string, arguments ...any) {
	f.notes = append(f.notes, fmt.Sprintf(format, arguments...))
}

// clip bounds a list of sentences.
func clip(sentences []string) []string {
	const sentencesMax = 50
	if more := len(sentences) - sentencesMax; more > 0 {
		return append(sentences[:sentencesMax:sentencesMax], fmt.Sprintf("and %d more", more))
	}
	return sentences
}

// matcher compiles a pattern for whole names.
func matcher(pattern string) (*regexp.Regexp, error) {
	const patternBytesMax = 16 << 10
	if _, err := regexp.Compile(pattern); err != nil || len(pattern) > patternBytesMax {
		return nil, invalidf("%.100q is not a regular expression of at most %d bytes; to match everything, use '.*'", pattern, patternBytesMax)
	}
	return regexp.Compile("^(?:" + pattern + ")$")
}

// wanted returns the sorted names of the source's topics that a mirror should have.
func (c catalog) wanted(m *meta.Mirror) ([]string, error) {
	pattern, err := matcher(m.TopicPattern)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.topics)), func(name string) bool {
		return c.topics[name].IsInternal || strings.HasPrefix(name, "__") || !pattern.MatchString(name) || m.Releases(name) || m.Stopped
	}), nil
}

// followTopics creates the topics that a mirror lacks, and gives the others the source's partition counts and settings.
func (s *Service) followTopics(ctx context.Context, src *source, m *meta.Mirror, selected *regexp.Regexp) (f findings, err error) {
	f.selected = selected
	c, err := src.describe(ctx, nil)
	if err != nil {
		return f, err
	}
	wanted, err := c.wanted(m)
	image := s.broker.Image()
	var names []string
	for _, name := range wanted {
		if topic, exists := image.Topic(name); !exists {
			names = append(names, name)
		} else if topic.Mirror == nil || topic.Mirror.Name != m.Name {
			f.topicProblemf(name, "is not mirrored: a local topic has its name")
		}
	}
	for topic := range image.MirrorTopics(m.Name) {
		if _, err := c.find(topic.Name, topic.Mirror.SourceID); err == nil && copying(topic) && !topic.Mirror.Paused {
			names = append(names, topic.Name)
		}
	}
	for chunk := range slices.Chunk(names, topicsPerRequest) {
		if err == nil {
			err = s.followChunk(ctx, src, m, c, chunk, &f)
		}
	}
	return f, err
}

// topicChanges bring local topics in line with the source.
type topicChanges struct {
	add                       meta.AddMirrorTopics
	grow                      meta.GrowMirrorTopics
	alter                     []meta.ConfigAlteration
	added, grown, alteredName []string
}

func (s *Service) followChunk(ctx context.Context, src *source, m *meta.Mirror, c catalog, names []string, f *findings) error {
	request := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		request.Resources = append(request.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
	}
	response, err := request.RequestWith(ctx, src)
	if err != nil {
		return unreachable(err)
	}
	changes := topicChanges{add: meta.AddMirrorTopics{Mirror: m.Name, MirrorID: m.ID}}
	for _, name := range names {
		at := slices.IndexFunc(response.Resources, func(r kmsg.DescribeConfigsResponseResource) bool { return r.ResourceName == name })
		err := cmp.Or(kerr.ErrorForCode(c.topics[name].ErrorCode), error(kerr.UnknownTopicOrPartition))
		if at >= 0 && c.topics[name].ErrorCode == 0 {
			err = s.planTopic(m, c.topics[name], &response.Resources[at], &changes, f)
		}
		if err != nil {
			f.topicProblemf(name, "is not followed: %v", err)
		}
	}
	changed := slices.Concat(changes.added, changes.grown, changes.alteredName)
	if len(changed) == 0 {
		return nil
	}
	now, err := src.describe(ctx, changed) // settings are read by name, and another topic's could delete records
	for _, name := range changed {
		if _, replaced := now.find(name, c.topics[name].TopicID); replaced != nil {
			return cmp.Or(err, fmt.Errorf("topic %s: %w", name, replaced))
		}
	}
	s.applyChanges(ctx, m, &changes, f)
	return nil
}

func (s *Service) planTopic(m *meta.Mirror, remote *kmsg.MetadataResponseTopic, described *kmsg.DescribeConfigsResponseResource, changes *topicChanges, f *findings) error {
	name := *remote.Topic
	if err := kerr.ErrorForCode(described.ErrorCode); err != nil {
		return fmt.Errorf("reading its settings: %w", err)
	}
	settings, skipped, err := settingsOf(described.Configs)
	if err != nil {
		return err
	}
	if len(skipped) > 0 {
		f.notef("topic %s: not copied: %s", name, strings.Join(skipped, ", "))
	}
	local, exists := s.broker.Image().Topic(name)
	if !exists {
		topic, err := s.broker.PrepareTopic(broker.TopicSpec{Name: name, Partitions: int32(len(remote.Partitions)), ReplicationFactor: m.ReplicationFactor, Configs: settings})
		if err == nil {
			changes.add.Create.Topics, changes.add.SourceIDs = append(changes.add.Create.Topics, topic), append(changes.add.SourceIDs, remote.TopicID)
			changes.added = append(changes.added, name)
		}
		return err
	}
	if !copying(local) || local.Mirror.Name != m.Name || !local.Mirror.SourceID.IsZero() && local.Mirror.SourceID != remote.TopicID {
		return nil // it has changed since the poll began
	}
	alteration := meta.ConfigAlteration{Scope: meta.ConfigOfTopic, Topic: local.ID}
	for _, setting := range meta.MirroredSettings {
		if value, ok := settings[setting]; ok && local.Configs[setting] != value {
			alteration.Changes = append(alteration.Changes, meta.ConfigChange{Name: setting, Value: value})
		}
	}
	if local.Mirror.KeepsSettings() { // the source's retention must not delete what may be the only copy
		f.notef("topic %s keeps its settings, because a partition has stopped", name)
	} else if len(alteration.Changes) > 0 {
		changes.alter, changes.alteredName = append(changes.alter, alteration), append(changes.alteredName, name)
	}
	if len(remote.Partitions) <= len(local.Partitions) {
		return nil
	}
	more := meta.MorePartitions{Topic: local.ID, Count: int32(len(remote.Partitions))}
	if err := more.Draw(rand.Reader, len(local.Partitions)); err != nil {
		return err
	}
	changes.grow.Grow.Topics, changes.grown = append(changes.grow.Grow.Topics, more), append(changes.grown, name)
	return nil
}

// settingsOf returns the effective values to copy, and the names of settings that are set on the topic and left out.
func settingsOf(described []kmsg.DescribeConfigsResponseResourceConfig) (settings map[string]string, skipped []string, err error) {
	settings = map[string]string{"ringlog.retention.timestamp": "record"} // as Kafka counts; a Ringlog source says what it does
	for _, config := range described {
		key, _ := meta.TopicConfigKey(config.Name)
		copied := slices.Contains(meta.MirroredSettings, config.Name) && config.Value != nil
		if copied && key.Check(*config.Value) == nil {
			settings[config.Name] = *config.Value
		} else if copied || config.Source == kmsg.ConfigSourceDynamicTopicConfig {
			skipped = append(skipped, config.Name)
		}
	}
	if !(&meta.Topic{Configs: settings}).TakesDeadLetters() {
		delete(settings, letterSetting)
	}
	for _, name := range retentionSettings {
		if _, ok := settings[name]; !ok {
			return nil, nil, fmt.Errorf("the source reports no valid %s, and a local default could delete records", name)
		}
	}
	slices.Sort(skipped)
	return settings, skipped, nil
}

func (s *Service) applyChanges(ctx context.Context, m *meta.Mirror, changes *topicChanges, f *findings) {
	report := func(what string, names []string, errs []error, err error) {
		for i, name := range names {
			if err == nil && errs[i] == nil {
				s.log.Info("a mirrored topic follows its source", "mirror", m.Name, "topic", name, "change", what)
			} else if err != nil {
				f.topicProblemf(name, "was not %s: %v", what, err)
			} else {
				f.topicProblemf(name, "was not %s: %v", what, errs[i])
			}
		}
	}
	for add, names := changes.add, changes.added; len(names) > 0; {
		count, partitions := 1, len(add.Create.Topics[0].LogIDs)
		for ; count < len(names) && partitions+len(add.Create.Topics[count].LogIDs) <= meta.PartitionsPerRequestMax; count++ {
			partitions += len(add.Create.Topics[count].LogIDs)
		}
		command := add
		command.Create.Topics, command.SourceIDs = add.Create.Topics[:count], add.SourceIDs[:count]
		applied, err := s.broker.ChangeMirror(ctx, command)
		for i, err := range applied.Errors {
			if topic, ok := s.broker.Image().Topic(names[i]); err != nil && ok && topic.Mirror != nil && topic.Mirror.Name == m.Name {
				applied.Errors[i] = nil // another broker was faster
			}
		}
		report("created", names[:count], applied.Errors, err)
		add.Create.Topics, add.SourceIDs, names = add.Create.Topics[count:], add.SourceIDs[count:], names[count:]
	}
	if len(changes.grown) > 0 {
		applied, err := s.broker.ChangeMirror(ctx, changes.grow)
		report("grown", changes.grown, applied.Errors, err)
	}
	if len(changes.alter) > 0 {
		errs, err := s.broker.AlterMirroredConfigs(ctx, changes.alter)
		report("reconfigured", changes.alteredName, errs, err)
	}
}
