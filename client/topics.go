package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"

	"ringlog/internal/base/units"
	wire "ringlog/internal/nativewire"
)

var topicNamePattern = regexp.MustCompile(`^[a-zA-Z0-9._-]+$`)

const topicNameBytesMax = 249

// ErrDeletionDisabled means that the brokers have delete.topic.enable=false.
var ErrDeletionDisabled error = wire.CodeDeletionDisabled

// TopicConfig describes a new topic. Zero values mean the broker's defaults.
type TopicConfig struct {
	Partitions        int32
	ReplicationFactor int16
	// Configs are topic settings by their Kafka names, such as "retention.ms". A value may have a unit, as in "7d", and a
	// very short retention needs one.
	Configs map[string]string
}

// CreateTopic creates a topic. The error is ErrTopicExists if there already is one of that name. A retry after a lost
// response recognizes the topic that this call has created, unless the broker is older than release 0.10.0.
func (c *Client) CreateTopic(ctx context.Context, name string, config TopicConfig) error {
	if err := checkTopicName(name); err != nil {
		return err
	}
	request := &wire.CreateTopic{Name: name, Partitions: cmp.Or(config.Partitions, -1), ReplicationFactor: cmp.Or(config.ReplicationFactor, -1)}
	for key, value := range config.Configs {
		if len(value) > wire.StringBytesMax {
			return fmt.Errorf("%w: value of %s", ErrTooLarge, key)
		}
		plain, err := units.EnteredSetting(key, value)
		if err != nil {
			return fmt.Errorf("%w: %s: %w", ErrInvalidRequest, key, err)
		}
		request.Configs = append(request.Configs, wire.Config{Name: key, Value: plain})
	}
	return c.createTopic(ctx, request)
}

// createTopic returns once the client's metadata is recent enough to contain the topic.
func (c *Client) createTopic(ctx context.Context, request *wire.CreateTopic) error {
	var created wire.Changed
	repeatable := &wire.CreateTopicV2{CreateTopic: *request}
	_, _ = rand.Read(repeatable.Token[:]) // it never fails
	err := c.callAny(ctx, wire.KindCreateTopicV2, repeatable, &created)
	if errors.Is(err, ErrUnsupported) { // brokers up to 0.9.0
		err = c.callAny(ctx, wire.KindCreateTopic, request, &created)
	}
	if err != nil {
		return fmt.Errorf("topic %q: %w", request.Name, err)
	}
	return c.loadUntil(ctx, request.Name, func(s *snapshot) bool { return s.index >= created.Index })
}

// DeleteTopic deletes a topic with its records and committed offsets. The error is ErrUnknownTopic if there is no
// topic of that name. Once it has looked the name up, its retries never delete a later topic of that name.
func (c *Client) DeleteTopic(ctx context.Context, name string) error {
	if err := checkTopicName(name); err != nil {
		return err
	}
	var request wire.DeleteTopic
	var deleted wire.Changed
	err := c.callAny(ctx, wire.KindPrepareDelete, &wire.PrepareDelete{Name: name}, &request)
	if err == nil {
		err = c.callAny(ctx, wire.KindDeleteTopic, &request, &deleted)
	}
	if err != nil {
		return fmt.Errorf("cannot delete topic %.300q: %w", name, explainUnsupported(err))
	}
	return c.loadUntil(ctx, name, func(s *snapshot) bool { return s.index >= deleted.Index })
}

func checkTopicName(name string) error {
	if len(name) > topicNameBytesMax || !topicNamePattern.MatchString(name) {
		return fmt.Errorf("%w name %.300q", ErrInvalidTopic, name)
	}
	return nil
}

// explainUnsupported adds the remedy if a broker does not know an administrative request.
func explainUnsupported(err error) error {
	if errors.Is(err, ErrUnsupported) {
		return fmt.Errorf("%w; upgrade the brokers to Ringlog 0.10.0 or later", err)
	}
	return err
}

// loadUntil loads the metadata of one topic until done.
func (c *Client) loadUntil(ctx context.Context, topic string, done func(*snapshot) bool) error {
	return c.retry(ctx, func(ctx context.Context) error {
		err := c.metadata.loadTopic(ctx, topic)
		if err == nil && !done(c.metadata.current.Load()) {
			return wire.CodeUnknownTopicID
		}
		return err
	})
}

// topic returns a topic's metadata and keeps it up to date until the topic is deleted.
func (c *Client) topic(ctx context.Context, name string) (*wire.Topic, error) {
	if t := c.metadata.use(name); t != nil {
		return t, nil
	}
	if err := checkTopicName(name); err != nil {
		return nil, err
	}
	defer c.metadata.hold(name)()
	var t *wire.Topic
	err := c.loadUntil(ctx, name, func(s *snapshot) bool { t = s.topic(name); return true })
	if t == nil && c.metadata.current.Load().isDenied(name) {
		err = fmt.Errorf("%w: topic %s", ErrDenied, name)
	}
	if err == nil && t == nil {
		err = fmt.Errorf("%w: %s", ErrUnknownTopic, name)
	}
	return t, err
}

// ensureTopic loads a topic's metadata, creating the topic if create is set and the broker allows it.
func (c *Client) ensureTopic(ctx context.Context, name string, create bool) error {
	if _, err := c.topic(ctx, name); !create || !errors.Is(err, ErrUnknownTopic) {
		return err
	}
	defer c.metadata.hold(name)()
	err := c.createTopic(ctx, &wire.CreateTopic{Name: name, OnDemand: 1, Partitions: -1, ReplicationFactor: -1})
	if errors.Is(err, ErrTopicExists) {
		return c.loadUntil(ctx, name, func(s *snapshot) bool { return s.topic(name) != nil })
	}
	return err
}

// TopicInfo describes an existing topic.
type TopicInfo struct {
	Partitions int
	// MaxBatchBytes is the size limit of a batch after compression.
	MaxBatchBytes int
	// Compacted topics reject records without a key.
	Compacted bool
	// ID changes when a topic is deleted and created again.
	ID [16]byte
}

// DescribeTopic returns the client's current view of a topic.
func (c *Client) DescribeTopic(ctx context.Context, name string) (TopicInfo, error) {
	t, err := c.topic(ctx, name)
	if err != nil {
		return TopicInfo{}, err
	}
	return TopicInfo{len(t.Leaders), int(t.BatchBytesMax), t.Compacted != 0, t.ID}, nil
}
