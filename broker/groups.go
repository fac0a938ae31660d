package broker

import (
	"context"
	"errors"
	"slices"

	"ringlog/broker/internal/node"
	"ringlog/broker/internal/queue"
	"ringlog/group"
	"ringlog/group/coord"
	"ringlog/meta"
)

// groups are the coordinators of consumer groups: one machine for each partition of the offsets topic that
// this broker leads.
//
//	reconciler ──leads, resigns, image──▶ coord.Runtime ──▶ group.Machine, one a partition
//	frontends ──AskGroup──────────────────────▲    │
//	                                               └──▶ coordinatorLog ──▶ engine
type groups struct {
	broker  *Broker
	runtime *coord.Runtime // nil before Broker.Start
	// nowMillis is coord.Options.NowMillis.
	nowMillis func() int64
	series    groupSeries

	// creating is held by who creates an internal topic; a channel, because waiting for it ends
	// with the caller's context.
	creating chan struct{}

	growths growths
	// growing is held by who adds partitions to topics, as creating is: what groups get in them has to have its room until it is there.
	growing chan struct{}
	// overfull wakes manageOverdue.
	overfull chan struct{}
}

func (g *groups) init(b *Broker, nowMillis func() int64) {
	g.broker, g.nowMillis = b, nowMillis
	g.creating, g.growing = make(chan struct{}, 1), make(chan struct{}, 1)
	g.growths.came = make(chan struct{}, 1)
	g.overfull = make(chan struct{}, 1)
}

// groupConfig reads what operators have set for groups.
func groupConfig(d *meta.Defaults) *group.Config {
	const millisPerMinute = 60_000
	return &group.Config{
		OffsetMetadataBytesMax:     int(node.ConfigInteger(d, "offset.metadata.max.bytes")),
		OffsetsRetentionMillis:     d.Expiry("offsets.retention.minutes") * millisPerMinute,
		KeepOverdue:                d.KeepsOverdueOffsets(),
		OffsetsCheckIntervalMillis: node.ConfigInteger(d, "offsets.retention.check.interval.ms"),

		SessionTimeoutMinMillis:     node.ConfigInteger(d, "group.min.session.timeout.ms"),
		SessionTimeoutMaxMillis:     node.ConfigInteger(d, "group.max.session.timeout.ms"),
		InitialRebalanceDelayMillis: node.ConfigInteger(d, "group.initial.rebalance.delay.ms"),
		MembersMax:                  int(node.ConfigInteger(d, "group.max.size")),

		Consumer: consumerGroupConfig(d),
		Streams:  group.NewStreamsConfig(d, int(node.ConfigInteger(d, "group.streams.max.size"))),
		Share: group.ShareConfig{
			SessionTimeoutMillis:    boundedSetting(d, "group.share.", "session.timeout.ms"),
			HeartbeatIntervalMillis: boundedSetting(d, "group.share.", "heartbeat.interval.ms"),
			MembersMax:              int(node.ConfigInteger(d, "group.share.max.size")),
		},
	}
}

func boundedSetting(d *meta.Defaults, prefix, name string) group.SettingMillis {
	return group.SettingMillis{Value: node.ConfigInteger(d, prefix+name), Min: node.ConfigInteger(d, prefix+"min."+name), Max: node.ConfigInteger(d, prefix+"max."+name)}
}

// consumerGroupConfig reads what operators have set for consumer groups.
func consumerGroupConfig(d *meta.Defaults) group.ConsumerConfig {
	setting := func(name string) group.SettingMillis { return boundedSetting(d, "group.consumer.", name) }
	migration, known := group.ParseMigrationPolicy(node.ConfigText(d, "group.consumer.migration.policy"))
	if !known {
		panic("broker: group.consumer.migration.policy was not checked")
	}
	return group.ConsumerConfig{
		SessionTimeoutMillis:     setting("session.timeout.ms"),
		HeartbeatIntervalMillis:  setting("heartbeat.interval.ms"),
		AssignmentIntervalMillis: setting("assignment.interval.ms"),
		MembersMax:               int(node.ConfigInteger(d, "group.consumer.max.size")),
		Assignors:                meta.ParseConfigList(node.ConfigText(d, "group.consumer.assignors")),
		Migration:                migration,
	}
}

// start begins to coordinate, with nothing to lead yet.
func (g *groups) start() {
	g.runtime = coord.New(coord.Options{
		Log: coordinatorLog{g.broker, []byte(meta.OffsetsTopic), &g.series},
		NewMachine: func(int32) coord.Machine {
			return group.New(groupConfig(g.broker.Defaults()), g.newestImage())
		},
		NowMillis:    g.nowMillis,
		Clock:        g.broker.ExpiryTime,
		HeldBytesMax: g.broker.options.GroupsBytesMax,
		Reclaim:      func() { node.Signal(g.overfull) },
		Logger:       g.broker.log,
		Workers:      g.broker.options.CoordinatorWorkers,
	})
	g.broker.node.Background.Go(g.endGrowths)
	g.broker.node.Background.Go(g.manageOverdue)
}

// StopGroups answers whoever waits for other members of its group, and all later requests of groups, that this broker is
// not the coordinator: a join may wait for minutes, and would hold up a stop for as long.
func (b *Broker) StopGroups() {
	b.lag.End()
	b.queues.Stop()
	if b.groups.runtime != nil {
		b.groups.runtime.Close()
	}
}

// apply tells the coordinators of a change that requests see by now.
func (g *groups) apply(delta *meta.Delta, before, image *meta.Image) {
	finalized := slices.ContainsFunc(meta.Features(), func(f meta.Feature) bool { return image.Finalized(f) && !before.Finalized(f) })
	if finalized || len(delta.TopicsCreated)+len(delta.TopicsChanged)+len(delta.TopicsDeleted)+len(delta.GroupConfigsChanged)+len(delta.BrokerConfigsChanged) > 0 {
		changed := &group.ImageChanged{Image: image, Config: groupConfig(g.broker.Defaults())}
		for _, topic := range delta.TopicsDeleted {
			changed.Deleted = append(changed.Deleted, group.DeletedTopic{Name: topic.Name, ID: topic.ID})
		}
		g.runtime.Notify(changed)
	}
	g.broker.leadCoordinators(g.runtime, meta.OffsetsTopic, delta)
}

// FindGroupCoordinator returns the broker that coordinates a group. The offsets topic is created when it is not there yet, which
// is waited for.
func (b *Broker) FindGroupCoordinator(ctx context.Context, groupID string) (*meta.Broker, error) {
	return b.findCoordinator(ctx, meta.OffsetsTopic, groupID)
}

// AskGroup has the coordinator of a group take a request, one of package group's request types, and waits for its answer, which
// has type A. The request belongs to the coordinator. When ctx ends first the request
// may take effect nevertheless.
func AskGroup[A any](ctx context.Context, b *Broker, groupID string, request any) (A, error) {
	return AwaitGroup[A](ctx, b.StartAskGroup(groupID, request))
}

// GroupAnswer is an answer that may not have come yet.
type GroupAnswer struct {
	from     chan answered
	deletion *queue.Deletion
}

// answered is what came.
type answered struct {
	answer any
	err    error
}

// StartAskGroup is AskGroup without the wait, so that many groups can be asked at once; see AwaitGroup.
func (b *Broker) StartAskGroup(groupID string, request any) GroupAnswer {
	partition, err := b.servedPartition(meta.OffsetsTopic, groupID)
	if err != nil {
		return groupRefused(err)
	}
	pending := b.groups.ask(partition.ID, request)
	pending.deletion = b.queues.DeletionBy(request)
	return pending
}

// CommitOffsetsThen calls done once, when the commit is durable or has failed. done must not block.
// The commit, with the results in its partitions, then belongs to the caller again.
func (b *Broker) CommitOffsetsThen(commit *group.OffsetCommit, done func(*group.OffsetCommitted, error)) {
	partition, err := b.servedPartition(meta.OffsetsTopic, commit.GroupID)
	if err != nil {
		done(nil, err)
		return
	}
	b.groups.runtime.Ask(partition.ID, commit, func(answer any, err error) {
		committed, _ := answer.(*group.OffsetCommitted)
		done(committed, err)
	})
}

// AskAllGroups has the coordinators of all partitions that this broker leads take a request each, made by request, and returns
// their answers. The error is the first one in the order of partitions, beside the answers of the others.
func AskAllGroups[A any](ctx context.Context, b *Broker, request func() any) ([]A, error) {
	topic, ok := b.Image().Topic(meta.OffsetsTopic)
	if !ok {
		return nil, nil
	}
	var pending []GroupAnswer
	for i := range topic.Partitions {
		if topic.Partitions[i].Leader == b.options.NodeID {
			pending = append(pending, b.groups.ask(int32(i), request()))
		}
	}
	answers := make([]A, 0, len(pending))
	var first error
	for _, p := range pending {
		answer, err := AwaitGroup[A](ctx, p)
		switch {
		case err == nil:
			answers = append(answers, answer)
		case errors.Is(err, ErrNotCoordinator): // another broker has the partition by now
		case first == nil:
			first = err
		}
	}
	return answers, first
}

func (g *groups) ask(partition int32, request any) GroupAnswer {
	pending := GroupAnswer{from: make(chan answered, 1)}
	g.runtime.Ask(partition, request, func(answer any, err error) { pending.from <- answered{answer, err} })
	return pending
}

func groupRefused(err error) GroupAnswer {
	pending := GroupAnswer{from: make(chan answered, 1)}
	pending.from <- answered{err: err}
	return pending
}

// AwaitGroup waits for the answer of StartAskGroup.
func AwaitGroup[A any](ctx context.Context, pending GroupAnswer) (answer A, err error) {
	select {
	case came := <-pending.from:
		if came.err == nil && pending.deletion != nil {
			came.err = pending.deletion.Finish(ctx, came.answer)
		}
		if came.err != nil {
			return answer, came.err
		}
		return came.answer.(A), nil
	case <-ctx.Done():
		return answer, context.Cause(ctx)
	}
}

// GroupMetrics returns the figures of the coordinators. REQUIRES: the broker was started.
func (b *Broker) GroupMetrics() *coord.Metrics { return b.groups.runtime.Metrics() }

// CountGroups returns how much the coordinators that are loaded hold.
func (b *Broker) CountGroups(ctx context.Context) (total group.Counts) {
	counts, _ := AskAllGroups[*group.Counts](ctx, b, func() any { return new(group.Count) }) // of the others nothing is known
	for _, c := range counts {
		total.Groups += c.Groups
		total.Offsets += c.Offsets
	}
	return total
}
