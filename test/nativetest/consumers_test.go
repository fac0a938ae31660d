package nativetest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
	"ringlog/server/servertest"
)

func TestConsumers(t *testing.T) {
	t.Parallel()
	run(t, quickGroups(),
		closeLeavesDespiteMovingCoordinator,
		earlyCloseLeavesNoMember,
		earlyStopLeavesNoWorker,
		negativeCommitIsRejected,
		slowCommitDoesNotBlockPoll,
		overlongNamesAreRejected,
		lookupsNameDeletedTopic,
		unstoredStartSkipsNothing,
		startSurvivesBusyGroup,
		negativeStartIsRejected,
		shortPollsOutlastSlowLookup,
		shortPollsOutlastSlowHandover,
		lostGroupFencesMembers,
	)
}

// Close must leave the group although its first attempts meet a coordinator that is moving.
func closeLeavesDespiteMovingCoordinator(f *fixture) {
	f.create(1)
	c := f.member(client.ConsumerConfig{})
	f.awaitShares(1, c)
	var leaves atomic.Int64
	f.setRule(func(p *frame) bool {
		var heartbeat wire.Heartbeat
		if !p.request || p.Kind != wire.KindHeartbeat || new(wire.Codec).Decode(p.bytes[wire.HeaderBytes:], &heartbeat) != nil ||
			heartbeat.Member.Epoch >= 0 || leaves.Add(1) > 2 {
			return true
		}
		p.reject(wire.CodeNotCoordinator)
		return false
	})
	f.check(c.Close(f.ctx))
	groups, err := f.admin().DescribeConsumerGroups(f.ctx, f.name)
	f.check(err)
	if members := len(groups[f.name].Members); members != 0 {
		f.Errorf("Close returned nil, and the group still has %d member", members)
	}
}

// A member that closes during its first heartbeat must leave no ghost that holds partitions.
func earlyCloseLeavesNoMember(f *fixture) {
	f.create(2)
	for range 20 {
		joining := make(chan error, 100)
		f.pairRequests(wire.KindHeartbeat, func() { joining <- nil })
		c := f.member(client.ConsumerConfig{})
		f.check(f.receive(joining))
		f.check(c.Close(f.ctx))
	}
	groups, err := f.admin().DescribeConsumerGroups(f.ctx, f.name)
	f.check(err)
	if ghosts := len(groups[f.name].Members); ghosts > 0 {
		f.Errorf("%d of 20 closed consumers are still members", ghosts)
	}
}

// A worker that stops during its first heartbeat must leave no ghost that holds partitions.
func earlyStopLeavesNoWorker(f *fixture) {
	f.create(2)
	for range 20 {
		ctx, stop := context.WithCancel(f.ctx)
		f.pairRequests(wire.KindQueueHeartbeat, stop)
		f.check(f.Work(ctx, client.WorkerConfig{Group: f.name, Topics: []string{f.name}}, func(context.Context, client.Job) error { return nil }))
	}
	groups, err := f.admin().DescribeShareGroups(f.ctx, f.name)
	f.check(err)
	if ghosts := len(groups[f.name].Members); ghosts > 0 {
		f.Errorf("%d of 20 stopped workers are still members", ghosts)
	}
}

// A negative offset must not be committed, because the group would take it for none and start over.
func negativeCommitIsRejected(f *fixture) {
	f.create(1)
	f.store(0, 0, 3)
	c := f.member(client.ConsumerConfig{ManualCommit: true})
	f.wantNext(c, 0, 1, 2)
	f.check(c.Commit(f.ctx))
	err := c.CommitOffsets(f.ctx, map[client.TopicPartition]int64{f.partition(0): -1})
	f.wantCommitted(3)
	f.wantErr(err, client.ErrInvalidRequest)
}

// A slow automatic commit must not keep Poll from the records that have arrived.
func slowCommitDoesNotBlockPoll(f *fixture) {
	f.create(1)
	f.store(0, 0, 10_000)
	c := f.member(client.ConsumerConfig{MaxPollRecords: 1})
	held, release := f.holdResponses(wire.KindCommitV2)
	defer release()
	f.read(c, 1)
	f.await("an automatic commit", func() bool {
		if _, err := c.Poll(f.ctx); err != nil {
			f.Fatalf("Poll with prefetched records: %v", err)
		}
		return held.Load() > 0
	})
}

// A name that overflows its length prefix must be rejected, and not be sent as a shorter name.
func overlongNamesAreRejected(f *fixture) {
	f.create(1)
	padding := strings.Repeat("x", 1<<16)
	ctx := f.ctx
	_, offsetsErr := f.CommittedOffsets(ctx, f.name+padding, f.name)
	_, produceErr := f.producer(client.ProducerConfig{}).Produce(ctx, client.Record{Topic: f.name + padding})
	for call, err := range map[string]error{
		"CommittedOffsets": offsetsErr,
		"Produce":          produceErr,
		"CreateTopic":      f.CreateTopic(ctx, f.name+"2"+padding, client.TopicConfig{}),
		"a setting":        f.CreateTopic(ctx, f.name+"3", client.TopicConfig{Configs: map[string]string{"retention.ms" + padding: "1"}}),
	} {
		if !errors.Is(err, client.ErrInvalidRequest) && !errors.Is(err, client.ErrInvalidTopic) && !errors.Is(err, client.ErrTooLarge) {
			f.Errorf("%s: got error %.200v", call, err)
		}
	}
}

// Lag and Seek must say that a topic is deleted, and not wait for a leader that will never come.
func lookupsNameDeletedTopic(f *fixture) {
	f.create(1)
	c := f.consumer(client.ConsumerConfig{})
	f.deleteTopic()
	if _, err := c.Lag(f.ctx); err != nil && !errors.Is(err, client.ErrUnknownTopic) {
		f.Errorf("Lag: got error %v", err)
	}
	f.wantErr(c.Seek(f.ctx, f.partition(0), client.Latest()), client.ErrUnknownTopic)
}

// If NewConsumer cannot store a start at the end, it must fail, and not skip what is produced next.
func unstoredStartSkipsNothing(f *fixture) {
	f.create(1)
	f.rejectRequests(wire.KindCommitV2, wire.CodeNotCoordinator)
	_, err := f.NewConsumer(f.within(time.Second), client.ConsumerConfig{Topics: []string{f.name}, Group: f.name, Start: client.Latest()})
	f.wantErr(err, context.DeadlineExceeded)
}

// A start that a group with members has rejected must still mean the time of NewConsumer, and be stored before reading.
func startSurvivesBusyGroup(f *fixture) {
	f.create(1)
	f.store(0, 0, 2)
	first := f.member(client.ConsumerConfig{ManualCommit: true})
	f.awaitShares(1, first)
	second := f.member(client.ConsumerConfig{ManualCommit: true, Start: client.Latest()})
	f.store(0, 2, 3)
	f.check(first.Close(f.ctx))
	f.wantNext(second, 2)
	f.wantCommitted(2)
}

// A negative offset, which other clients take for an end of the log, must give an error and no endless wait.
func negativeStartIsRejected(f *fixture) {
	f.create(1)
	negative := client.AtOffset(-2)
	for _, config := range []client.ConsumerConfig{
		{Topics: []string{f.name}, Start: negative},
		{Topics: []string{f.name}, Start: negative, Group: f.name},
		{Partitions: map[client.TopicPartition]client.Position{f.partition(0): negative}},
	} {
		_, err := f.NewConsumer(f.ctx, config)
		f.wantErr(err, client.ErrInvalidRequest)
	}
	f.wantErr(f.consumer(client.ConsumerConfig{}).Seek(f.ctx, f.partition(0), negative), client.ErrInvalidRequest)
	_, err := f.Offsets(f.ctx, f.name, negative)
	f.wantErr(err, client.ErrInvalidRequest)
}

// outlastPolls holds back the responses of a kind until several Polls have ended during one request.
func (f *fixture) outlastPolls(c *client.Consumer, kind wire.Kind) {
	f.Helper()
	held, release := f.holdResponses(kind)
	defer release()
	polls := 0
	f.await("Polls during the request", func() bool {
		f.pollBriefly(c)
		if held.Load() > 0 {
			polls++
		}
		return polls > 5
	})
	if requests := held.Load(); requests != 1 {
		f.Errorf("%d requests were sent, want one that outlasts the Polls", requests)
	}
}

// Polls with short deadlines must make progress when a lookup takes longer than each of them.
func shortPollsOutlastSlowLookup(f *fixture) {
	f.create(1)
	f.store(0, 0, 1)
	c := f.member(client.ConsumerConfig{})
	f.outlastPolls(c, wire.KindCommittedV2)
	f.await("the record", func() bool { return len(f.pollBriefly(c)) > 0 })
}

// The same must hold for the commit before a revocation.
func shortPollsOutlastSlowHandover(f *fixture) {
	f.create(2)
	f.store(0, 0, 1)
	f.store(1, 0, 1)
	c := f.member(client.ConsumerConfig{})
	f.read(c, 2)
	other := f.another(client.Config{}).member(client.ConsumerConfig{ManualCommit: true})
	f.outlastPolls(c, wire.KindCommitV2)
	f.awaitShares(1, c, other)
	f.wantCommitted(1, 1)
}

// The broker must fence the requests of a member whose group it does not have, so that the member joins again.
func lostGroupFencesMembers(f *fixture) {
	f.create(1)
	_, err := f.CommittedOffsets(f.ctx, f.name, f.name) // waits for the coordinator
	f.check(err)
	conn, err := f.dial(f.ctx, "tcp", f.cluster.NativeAddrs()[0])
	f.check(err)
	defer conn.Close()
	call := func(kind wire.Kind, request wire.Message) wire.Code {
		_, err := conn.Write(new(wire.Codec).AppendFrame(nil, wire.Header{Kind: kind}, request))
		f.check(err)
		return readFrame(conn).Code
	}
	call(wire.KindHello, &wire.Hello{Magic: wire.Magic, VersionMin: wire.Version, VersionMax: wire.Version})
	member, topics := wire.Member{Group: f.name, ID: "m", Epoch: 3}, []string{f.name}
	for kind, request := range map[wire.Kind]wire.Message{
		wire.KindHeartbeat:      &wire.Heartbeat{Member: member, Topics: topics, RebalanceTimeoutMillis: 1000},
		wire.KindQueueHeartbeat: &wire.QueueHeartbeat{Member: member, Topics: topics},
		wire.KindCommitV2:       &wire.GroupOffsetsV2{GroupOffsets: wire.GroupOffsets{Member: member}},
	} {
		if code := call(kind, request); code != wire.CodeMemberFenced {
			f.Errorf("kind %d: got %v", kind, code)
		}
	}
}

func TestShortSessions(t *testing.T) {
	t.Parallel()
	options := quickGroups()
	options.Settings["group.consumer.session.timeout.ms"], options.Settings["group.consumer.min.session.timeout.ms"] = "3000", "3000"
	run(t, options, cutOffMemberStopsReading)
}

// A member that cannot reach its coordinator for a whole session must stop reading what another member now owns.
func cutOffMemberStopsReading(f *fixture) {
	f.create(1)
	var lost atomic.Bool
	cutOff := f.member(client.ConsumerConfig{ManualCommit: true, OnLost: func(context.Context, *client.Consumer, []client.TopicPartition) { lost.Store(true) }})
	f.awaitShares(1, cutOff)
	f.rejectRequests(wire.KindHeartbeat, wire.CodeUnavailable)
	f.awaitShares(1, f.another(client.Config{}).member(client.ConsumerConfig{ManualCommit: true}))
	f.awaitShares(0, cutOff)
	if !lost.Load() {
		f.Error("OnLost was not called")
	}
}

func TestSilentLeader(t *testing.T) {
	t.Parallel()
	run(t, servertest.Options{Nodes: 3, Settings: quickGroups().Settings}, silentLeaderSparesOthers)
}

// A leader that is silent when a member starts must not keep it from the partitions of the other brokers.
func silentLeaderSparesOthers(f *fixture) {
	f.create(3)
	for partition := range int32(3) {
		f.store(partition, 0, 1)
	}
	leaders, coordinator := f.leaders()
	silent := leaders[slices.IndexFunc(leaders, func(address string) bool { return address != coordinator })]
	f = f.another(client.Config{Brokers: []string{coordinator}, BrokerTimeout: time.Hour})
	f.setRule(func(p *frame) bool { return p.link.address != silent })
	if _, err := f.member(client.ConsumerConfig{}).Poll(f.ctx); err != nil {
		f.Errorf("no record of the two healthy brokers: %v", err)
	}
}
