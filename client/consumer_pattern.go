package client

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// topicPattern is a compiled ConsumerConfig.TopicPattern.
type topicPattern struct{ whole *regexp.Regexp }

func (p *topicPattern) matches(topic string) bool {
	return !strings.HasPrefix(topic, "__") && p.whole.MatchString(topic)
}

// watchTopics keeps the metadata of the consumer's topics up to date until unwatchTopics, also while they are deleted.
func (s *Consumer) watchTopics(ctx context.Context) error {
	names := slices.Clone(s.config.Topics)
	for p := range s.config.Partitions {
		names = append(names, p.Topic)
	}
	release := s.client.metadata.hold(names...)
	s.unwatchTopics = func() {
		release()
		s.client.metadata.removePattern(s.pattern)
	}
	return s.watchPattern(ctx)
}

// watchPattern loads the topics that match TopicPattern. In a group the coordinator does the matching, and the
// client only needs the metadata.
func (s *Consumer) watchPattern(ctx context.Context) error {
	text := s.config.TopicPattern
	if text == "" {
		return nil
	}
	compiled, err := regexp.Compile(text) // alone, because "a)(b" would be valid in parentheses
	if err == nil {
		compiled, err = regexp.Compile(`\A(?:` + text + `)\z`)
	}
	if err != nil {
		return fmt.Errorf("%w: TopicPattern: %w", ErrInvalidRequest, err)
	}
	s.pattern = &topicPattern{compiled}
	return s.client.retry(ctx, func(ctx context.Context) error { return s.client.metadata.addPattern(ctx, s.pattern) })
}

// setView also updates the topics that the pattern selects.
func (s *Consumer) setView(view *snapshot) {
	if view != s.view && s.pattern != nil && s.config.Group == "" {
		s.topics = append(view.matching(s.pattern), s.config.Topics...)
		slices.Sort(s.topics)
		s.topics = slices.Compact(s.topics)
	}
	s.view = view
}

// named reports whether the configuration has the cursor's topic or partition by name.
func (s *Consumer) named(c *cursor) bool {
	_, topic := slices.BinarySearch(s.config.Topics, c.Topic)
	_, partition := s.config.Partitions[c.TopicPartition]
	return topic || partition
}

// ignores reports whether a member leaves an assigned topic unread. The coordinator's pattern also matches internal topics.
func (s *Consumer) ignores(topic string) bool {
	return s.member != nil && s.pattern != nil && !s.pattern.matches(topic) && !slices.Contains(s.config.Topics, topic)
}
