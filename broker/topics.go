package broker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"

	"ringlog/broker/internal/node"
	"ringlog/internal/base/limits"
	"ringlog/meta"
)

// metadataTopic is the name under which Kafka's tools address the metadata log.
const metadataTopic = "__cluster_metadata"

// TopicSpec asks for a topic.
type TopicSpec struct {
	Name string
	// Partitions and ReplicationFactor are -1 for the broker's defaults, and when
	// Replicas names the replicas of each partition.
	Partitions        int32
	ReplicationFactor int16
	Replicas          [][]int32
	Configs           map[string]string
	// OnDemand: nobody asked for it but by using it; a name that was misspelt, often.
	OnDemand bool
	// Token, unless it is zero, lets AwaitOwnTopic recognize the topic.
	Token [16]byte
	// Admit, if not nil, is called with the resolved number of partitions once the topic is known to be valid, and can
	// still reject it. A request that only validates does not call it. Requests with Admit for the same name run one
	// after another, so those that find the topic created do not call it either.
	Admit func(partitions int) error
}

// CreatedTopic answers one TopicSpec.
type CreatedTopic struct {
	Name string
	// Topic is what was created, or would be with validateOnly (it then has no
	// id). It is nil when Err is not, also when the topic exists with logs that
	// are offline.
	Topic *meta.Topic
	Err   error
}

// CreateTopics creates topics, each succeeding or failing for itself, and
// returns when their logs are ready to be written. More than meta.PartitionsPerRequestMax partitions in
// all are refused for every topic. A topic whose logs cannot be made is
// there, and answered with ErrLogOffline; one whose logs are not ready in time, with context.DeadlineExceeded. Answers come in the order of
// specs. The error is that of the request as a whole.
func (b *Broker) CreateTopics(ctx context.Context, specs []TopicSpec, validateOnly bool) ([]CreatedTopic, error) {
	ctx, cancel := b.node.WithClosing(ctx)
	defer cancel()
	answers := make([]CreatedTopic, len(specs))
	if err := meta.CheckPartitionTotal(b.partitionsAsked(specs)); err != nil {
		for i := range specs {
			answers[i] = CreatedTopic{Name: specs[i].Name, Err: err}
		}
		return answers, nil
	}
	var command meta.CreateTopics
	var claimed []string
	named := make(map[string]int, len(specs)) // how often
	for i := range specs {
		if named[specs[i].Name]++; specs[i].Admit != nil {
			claimed = append(claimed, specs[i].Name)
		}
	}
	if claimed != nil && !validateOnly {
		release, err := b.creating.claim(ctx, claimed)
		if err != nil {
			return nil, err
		}
		defer release()
	}
	at := make(map[string]int, len(specs)) // of each topic in command, its place in answers
	for i := range specs {
		answers[i].Name = specs[i].Name
		if named[specs[i].Name] > 1 {
			answers[i].Err = fmt.Errorf("%w: topic %q is named %d times", meta.ErrInvalidRequest, specs[i].Name, named[specs[i].Name])
			continue
		}
		topic, err := b.newTopic(&specs[i])
		if err == nil {
			err = b.tiers.Probe(ctx, topic.Configs)
		}
		if err != nil {
			answers[i].Err = err
			continue
		}
		at[topic.Name] = i
		command.Topics = append(command.Topics, topic)
	}
	image := b.Image()
	command, refused := image.CheckTopics(command)
	for _, r := range refused {
		answers[at[r.Name]].Err = r.Err
	}
	if validateOnly {
		for i := range command.Topics {
			answers[at[command.Topics[i].Name]].Topic = wouldBe(&command.Topics[i])
		}
		return answers, nil
	}
	command.Topics = slices.DeleteFunc(command.Topics, func(t meta.NewTopic) bool {
		i := at[t.Name]
		answers[i].Err = admitted(specs[i].Admit, len(t.LogIDs))
		return answers[i].Err != nil
	})
	if len(command.Topics) == 0 {
		return answers, nil
	}
	result, err := b.options.Controller.Propose(ctx, command)
	if err != nil {
		return nil, fmt.Errorf("%w: create topics: %w", ErrControlPlane, err)
	}
	made := result.(meta.CreateTopicsResult)
	topics := make([]*meta.Topic, len(answers))
	for _, r := range made.Topics {
		topics[at[r.Name]] = r.Topic
		answers[at[r.Name]].Topic, answers[at[r.Name]].Err = r.Topic, r.Err
		if r.Err == nil {
			b.log.Info("a topic was created", "topic", r.Name, "partitions", len(r.Topic.Partitions), "on_demand", specs[at[r.Name]].OnDemand)
		}
	}
	for i, err := range b.awaitUsable(ctx, made.Index, topics) {
		if err != nil {
			answers[i].Topic, answers[i].Err = nil, err
		}
	}
	return answers, nil
}

// createTopic is CreateTopics for one topic.
func (b *Broker) createTopic(ctx context.Context, spec TopicSpec) error {
	created, err := b.CreateTopics(ctx, []TopicSpec{spec}, false)
	if err != nil {
		return err
	}
	return created[0].Err
}

func admitted(admit func(partitions int) error, partitions int) error {
	if admit == nil {
		return nil
	}
	return admit(partitions)
}

// partitionsAsked is how many partitions specs ask for.
func (b *Broker) partitionsAsked(specs []TopicSpec) (total int) {
	for i := range specs {
		switch count := specs[i].Partitions; {
		case specs[i].Replicas != nil:
			total += len(specs[i].Replicas)
		case count == -1:
			total += int(b.defaultPartitions())
		case count > 0: // others are refused
			total += int(count)
		}
	}
	return total
}

// newTopic resolves defaults and draws ids. Faults are looked for in Kafka's
// order: the name first, then whether it is taken, then the numbers.
func (b *Broker) newTopic(spec *TopicSpec) (meta.NewTopic, error) {
	if err := meta.CheckTopicName(spec.Name); err != nil {
		return meta.NewTopic{}, err
	}
	if spec.Name == metadataTopic {
		return meta.NewTopic{}, fmt.Errorf("%w: the name %s is reserved for the metadata log", meta.ErrInvalidRequest, spec.Name)
	}
	if meta.InternalTopicName(spec.Name) {
		return meta.NewTopic{}, fmt.Errorf("%w: %s is created when it is needed", ErrInternalTopic, spec.Name)
	}
	if _, there := b.Image().Topic(spec.Name); there {
		return meta.NewTopic{}, fmt.Errorf("%w: %s", meta.ErrTopicExists, spec.Name)
	}
	if _, set := spec.Configs[meta.IntendedFactorConfig]; set {
		return meta.NewTopic{}, meta.CheckTopicConfigs(spec.Configs) // as unknown as any other name
	}
	if err := b.Defaults().CheckTopicPairs(spec.Configs); err != nil {
		return meta.NewTopic{}, err
	}
	topic := meta.NewTopic{Name: spec.Name, ReplicationFactor: spec.ReplicationFactor, Replicas: spec.Replicas, Configs: spec.Configs}
	partitions := spec.Partitions
	if spec.Replicas != nil {
		partitions, topic.ReplicationFactor = int32(len(spec.Replicas)), 0
	} else {
		if partitions == -1 {
			partitions = b.defaultPartitions()
		}
		if topic.ReplicationFactor == -1 {
			if topic.ReplicationFactor = b.defaultReplicationFactor(); b.defaultFollowsBrokers(b.Image()) {
				b.intend(&topic, clusterReplicationFactor)
			}
		} else if topic.ReplicationFactor < 1 {
			return topic, fmt.Errorf("%w: %d; it has to be larger than 0, or -1 for the broker's default", meta.ErrInvalidReplicationFactor, topic.ReplicationFactor)
		}
	}
	err := topic.Draw(rand.Reader, int(partitions))
	topic.ID = spec.mark(topic.ID)
	return topic, err
}

// wouldBe is the topic that a validated request would create.
func wouldBe(t *meta.NewTopic) *meta.Topic {
	topic := &meta.Topic{Name: t.Name, Configs: t.Configs, Partitions: make([]meta.Partition, len(t.LogIDs))}
	for i := range topic.Partitions {
		topic.Partitions[i].ID = int32(i)
		if t.Replicas != nil {
			topic.Partitions[i].Replicas = t.Replicas[i]
		} else {
			topic.Partitions[i].Replicas = make([]int32, t.ReplicationFactor)
		}
	}
	return topic
}

// awaitUsable waits until the view has the change at index and the in-sync replicas of topics have created their logs. It
// returns an error for each topic that exists but cannot be used yet. Nil topics, and those deleted meanwhile, get none.
func (b *Broker) awaitUsable(ctx context.Context, index uint64, topics []*meta.Topic) []error {
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, b.options.TopicReadyTimeout)
		defer cancel()
	}
	waiting := func(image *meta.Image, topic *meta.Topic) bool {
		return topic != nil && (image.Index < index || b.awaitsLogs(image, topic.ID) && b.offline(topic) == nil)
	}
	rest := topics
	err := b.node.Await(ctx, func(image *meta.Image) bool {
		for len(rest) > 0 && !waiting(image, rest[0]) {
			rest = rest[1:]
		}
		return len(rest) == 0 && image.Index >= index
	})
	if err != nil && !abandoned(ctx) {
		b.node.LimitedLogger.Warn("topics were created, but their logs are not ready in time", "image", index, "error", err)
	}
	errs, image := make([]error, len(topics)), b.Image()
	for i, topic := range topics {
		if err != nil && waiting(image, topic) {
			errs[i] = fmt.Errorf("topic %q exists, but the brokers are still creating its logs: %w", topic.Name, context.DeadlineExceeded)
		} else if topic != nil {
			errs[i] = b.offline(topic)
		}
	}
	return errs
}

// awaitsLogs reports whether an in-sync replica of a cluster's topic has not reported its log yet. Coordinators wait
// for the replicas of internal topics themselves.
func (b *Broker) awaitsLogs(image *meta.Image, id meta.TopicID) bool {
	topic, ok := image.TopicByID(id)
	if served, err := b.TopicByID(id); err == nil && slices.ContainsFunc(served.Logs(), func(at node.PartitionLog) bool { return at.Late || at.Deferred }) {
		return true
	}
	if !ok || topic.Internal || b.options.Cluster == nil {
		return false
	}
	for i := range topic.Partitions {
		for _, broker := range topic.Partitions[i].ISR {
			if log, _ := topic.Partitions[i].Log(broker); !log.Made {
				return true
			}
		}
	}
	return false
}

// offline returns why a topic that was created is not served whole: a log of it
// could not be made, for lack of file descriptors or because its disk failed.
//
// Kafka's controller answers success as soon as the metadata is written, and a broker
// that cannot make a log takes the whole directory offline: whoever looks sees
// partitions without a leader. Here the broker that answers is the one that failed, and it stays
// the leader, so that a success would be a claim known to be false. The topic is not
// taken back, which could fail for the same reason: the answer is
// KAFKA_STORAGE_ERROR while the topic exists, as Kafka's REQUEST_TIMED_OUT does for
// a topic that is not ready in time, and the logs are tried again by the reconciler.
func (b *Broker) offline(created *meta.Topic) error {
	topic, err := b.TopicByID(created.ID)
	if err != nil {
		return nil // deleted meanwhile: it was there
	}
	count := 0
	for i := range topic.Logs() {
		if topic.Logs()[i].Err != nil {
			count++
			err = topic.Logs()[i].Err
		}
	}
	if count == 0 {
		return nil
	}
	return fmt.Errorf("%w: topic %q exists, but %d of its %d logs could not be created and will be retried: %w",
		ErrLogOffline, created.Name, count, len(topic.Logs()), err)
}

// DeletedTopic answers one topic of DeleteTopics.
type DeletedTopic struct {
	Name string // "" when an id is unknown
	ID   meta.TopicID
	Err  error
}

// DeleteTopics deletes topics by id, each succeeding or failing for itself, and
// returns when no request finds them any more. What the broker keeps for itself is refused with
// ErrInternalTopic. Answers come in the order of ids.
func (b *Broker) DeleteTopics(ctx context.Context, ids []meta.TopicID) ([]DeletedTopic, error) {
	ctx, cancel := b.node.WithClosing(ctx)
	defer cancel()
	answers := make([]DeletedTopic, len(ids))
	var command meta.DeleteTopics
	var at []int // of each id in command, its place in answers
	for i, id := range ids {
		if topic, ok := b.Image().TopicByID(id); ok && topic.Internal { // Kafka deletes it, and every group begins anew
			answers[i] = DeletedTopic{Name: topic.Name, ID: id, Err: fmt.Errorf("%w: %s has the committed offsets of all groups; delete groups instead", ErrInternalTopic, topic.Name)}
			continue
		}
		command.IDs, at = append(command.IDs, id), append(at, i)
	}
	if len(command.IDs) == 0 {
		return answers, nil
	}
	result, err := b.options.Controller.Propose(ctx, command)
	if err != nil {
		return nil, fmt.Errorf("%w: delete topics: %w", ErrControlPlane, err)
	}
	for n, r := range result.(meta.DeleteTopicsResult).Topics {
		answer := DeletedTopic{Name: r.Name, ID: r.ID, Err: r.Err}
		if r.Err == nil {
			b.log.Info("a topic was deleted, with all its records", "topic", r.Name) // each one: it is looked for when records are missed
			answer.Err = b.node.Await(ctx, func(image *meta.Image) bool {
				_, ok := image.TopicByID(r.ID)
				return !ok
			})
		}
		answers[at[n]] = answer
	}
	return answers, nil
}

// autoCreationsMax bounds the topics that are being created in the background at once.
const autoCreationsMax = 1000

// creations are the topics that are being created for clients: a thousand clients that ask at once make one topic.
type creations struct {
	mu         sync.Mutex
	running    map[string]chan struct{} // closed when the creation ends
	background int
}

// claim waits until none of the names is being created, and marks them as running until release.
func (c *creations) claim(ctx context.Context, names []string) (release func(), err error) {
	for {
		c.mu.Lock()
		at := slices.IndexFunc(names, func(name string) bool { return c.running[name] != nil })
		if at < 0 {
			defer c.mu.Unlock()
			return c.claimLocked(0, names...), nil
		}
		ended := c.running[names[at]]
		c.mu.Unlock()
		if !node.Receive(ctx, ended) {
			return nil, fmt.Errorf("%w: another request is creating topic %q: %w", ErrControlPlane, names[at], context.Cause(ctx))
		}
	}
}

// claimLocked also counts background creations until release. REQUIRES: mu is held, and no name is running.
func (c *creations) claimLocked(background int, names ...string) (release func()) {
	if c.running == nil {
		c.running = make(map[string]chan struct{})
	}
	ended := make(chan struct{})
	for _, name := range names {
		c.running[name] = ended
	}
	c.background += background
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, name := range names {
			delete(c.running, name)
		}
		c.background -= background
		close(ended)
	}
}

// AutoCreateTopic begins to create a topic with the broker's defaults and does
// not wait. nil says that it is under way: the client asks again. An error says
// that a topic of that name cannot be created.
// admit, if not nil, is a TopicSpec.Admit and must not block. It is called only if this call
// starts the creation, and not for an internal topic.
func (b *Broker) AutoCreateTopic(name string, admit func(partitions int) error) error {
	if err := meta.CheckTopicName(name); err != nil {
		return err
	}
	if name == metadataTopic {
		return ErrUnknownTopic
	}
	c := &b.creating
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running[name] != nil || limits.TopicAutoCreations.CountIf(c.background >= autoCreationsMax) {
		return nil
	}
	if meta.InternalTopicName(name) {
		b.startCreatingLocked(name, func() error {
			_, err := b.ensureInternalTopic(b.closing, name)
			return err
		})
		return nil
	}
	spec := TopicSpec{Name: name, Partitions: -1, ReplicationFactor: -1, OnDemand: true}
	if answers, err := b.CreateTopics(b.closing, []TopicSpec{spec}, true); err == nil && answers[0].Err != nil {
		if errors.Is(answers[0].Err, meta.ErrTopicExists) {
			return nil // somebody was faster
		}
		return answers[0].Err
	}
	if err := admitted(admit, b.partitionsAsked([]TopicSpec{spec})); err != nil {
		return err
	}
	b.startCreatingLocked(name, func() error { return b.createTopic(b.closing, spec) })
	return nil
}

// startCreatingLocked runs create and notes that it does. REQUIRES: creating.mu is held.
func (b *Broker) startCreatingLocked(name string, create func() error) {
	release := b.creating.claimLocked(1, name)
	go func() {
		defer release()
		if err := create(); err != nil && b.closing.Err() == nil && !errors.Is(err, meta.ErrTopicExists) {
			b.node.LimitedLogger.Warn("automatic topic creation failed", "topic", name, "error", err)
		}
	}()
}
