package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
	"ringlog/test/kit/ringlogtest"
)

// adminFixture has a topic of two partitions, and uses its name for the group too.
type adminFixture struct {
	*fixture
	brokers []string
	p0, p1  client.TopicPartition
}

func newAdminFixture(t *testing.T, kafka string, brokers ...string) adminFixture {
	f := newFixture(t, kafka, client.Config{Brokers: brokers}, client.TopicConfig{Partitions: 2})
	return adminFixture{f, brokers, client.TopicPartition{Topic: f.topic}, client.TopicPartition{Topic: f.topic, Partition: 1}}
}

func TestAdministration(t *testing.T) {
	t.Parallel()
	broker, address := ringlogtest.StartNative(t, ringlogtest.Options{})
	for name, run := range map[string]func(adminFixture){
		"delete": adminFixture.deletes, "delete with a lost response": adminFixture.deletesOnce,
		"delete a recreated topic": adminFixture.deletesWhatItFound,
		"describe":                 adminFixture.describes, "describe a classic group": adminFixture.describesClassic,
		"reset": adminFixture.resets, "rejected resets": adminFixture.rejectsResets, "concurrent changes": adminFixture.meetsChanges,
		"open transaction": adminFixture.resetsInOpenTransaction, "queue": adminFixture.rejectsQueue,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(newAdminFixture(t, broker.Address, address))
		})
	}
}

func TestAdministrationInACluster(t *testing.T) {
	t.Parallel()
	cluster := ringlogtest.StartCluster(t, 3, "offsets.topic.num.partitions=1")
	for i, run := range []func(adminFixture){adminFixture.deletes, adminFixture.deletesOnce, adminFixture.describes, adminFixture.resets, adminFixture.meetsChanges} {
		run(newAdminFixture(t, cluster.Nodes[0].Kafka, cluster.Nodes[i%3].Native, cluster.Nodes[(i+1)%3].Native))
	}

	f := newAdminFixture(t, cluster.Nodes[0].Kafka, cluster.Nodes[0].Native)
	f.check(f.CreateTopic(f.ctx, "single", client.TopicConfig{Partitions: 3, ReplicationFactor: 1}))
	f.reset(client.ResetConfig{Topics: []string{"single"}, CreateGroup: true})
	f.check(cluster.AwaitInSync(f.ctx))
	f.check(cluster.Nodes[0].Stop())
	impatient, err := client.Dial(f.ctx, client.Config{Brokers: []string{cluster.Nodes[1].Native}, RetryTimeout: 500 * time.Millisecond})
	f.check(err)
	defer impatient.Close()
	for lags := []int64{}; !slices.Equal(lags, []int64{-1, 0, 0}); slices.Sort(lags) { // until the coordinator has moved
		f.check(f.ctx.Err())
		info, err := impatient.DescribeGroup(f.ctx, f.topic)
		f.wantErr(err, client.ErrTimeout)
		lags = nil
		for _, p := range info.Partitions {
			lags = append(lags, p.Lag)
		}
	}
	f.check(f.DeleteTopic(f.ctx, "single"))
}

// after returns another client, which calls hook before it receives its first successful response of a kind. If hook
// returns an error, the connection breaks instead.
func (f adminFixture) after(kind wire.Kind, hook func() error) *client.Client {
	var called atomic.Bool
	c, err := client.Dial(f.ctx, client.Config{
		Brokers: f.brokers[len(f.brokers)-1:], BrokerTimeout: time.Minute, RetryTimeout: time.Minute,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			return &hookedConn{Conn: conn, hook: func(h wire.Header) error {
				if h.Kind == kind && h.Code == 0 && !called.Swap(true) {
					return hook()
				}
				return nil
			}}, err
		},
	})
	f.check(err)
	f.Cleanup(func() {
		c.Close()
		if !called.Load() {
			f.Errorf("no response of kind %d was received", kind)
		}
	})
	return c
}

// hookedConn calls hook with each frame that it reads.
type hookedConn struct {
	net.Conn
	hook  func(wire.Header) error
	frame bytes.Buffer
}

func (c *hookedConn) Read(p []byte) (int, error) {
	if c.frame.Len() == 0 {
		if _, err := io.CopyN(&c.frame, c.Conn, wire.HeaderBytes); err != nil {
			return 0, err
		}
		h, _ := wire.ParseHeader(c.frame.Bytes())
		if _, err := io.CopyN(&c.frame, c.Conn, int64(h.Length-wire.HeaderBytes)); err != nil {
			return 0, err
		}
		if err := c.hook(h); err != nil {
			return 0, err
		}
	}
	return c.frame.Read(p)
}

// inHook is check for another goroutine than the test's.
func (f adminFixture) inHook(errs ...error) error {
	if err := errors.Join(errs...); err != nil {
		f.Error(err)
	}
	return nil
}

func (f adminFixture) create() error {
	return f.CreateTopic(f.ctx, f.topic, client.TopicConfig{Partitions: 2})
}

func (f adminFixture) recreate() error { return f.inHook(f.DeleteTopic(f.ctx, f.topic), f.create()) }

func (f adminFixture) deletes() {
	f.reset(client.ResetConfig{Topics: []string{f.topic}, CreateGroup: true})
	f.check(f.DeleteTopic(f.ctx, f.topic))
	_, err := f.DescribeTopic(f.ctx, f.topic)
	f.wantErr(err, client.ErrUnknownTopic)
	f.wantErr(f.DeleteTopic(f.ctx, f.topic), client.ErrUnknownTopic)
	for _, name := range []string{"", "no spaces", strings.Repeat("x", 70_000), "__consumer_offsets"} {
		f.wantErr(f.DeleteTopic(f.ctx, name), client.ErrInvalidTopic)
	}
	f.check(f.create())
	f.wantCommitted(-1, -1)
}

func (f adminFixture) deletesOnce() {
	lost := errors.New("injected connection loss")
	f.check(f.after(wire.KindDeleteTopic, func() error { return lost }).DeleteTopic(f.ctx, f.topic))
	f.check(f.create())

	f.check(f.after(wire.KindDeleteTopic, func() error { return errors.Join(f.inHook(f.create()), lost) }).DeleteTopic(f.ctx, f.topic))
	f.wantErr(f.create(), client.ErrTopicExists)
}

// deletesWhatItFound needs a single broker. In a cluster, a slow hook makes the client repeat its lookup elsewhere.
func (f adminFixture) deletesWhatItFound() {
	f.check(f.after(wire.KindPrepareDelete, f.recreate).DeleteTopic(f.ctx, f.topic))
	f.wantErr(f.create(), client.ErrTopicExists)
}

func (f adminFixture) describe() client.GroupInfo {
	f.Helper()
	info, err := f.DescribeGroup(f.ctx, f.topic)
	f.check(err)
	return info
}

func (f adminFixture) reset(config client.ResetConfig) []client.OffsetChange {
	f.Helper()
	changes, err := f.ResetOffsets(f.ctx, f.topic, config)
	f.check(err)
	return changes
}

func (f adminFixture) wantRejected(config client.ResetConfig, want error) {
	f.Helper()
	_, err := f.ResetOffsets(f.ctx, f.topic, config)
	f.wantErr(err, want)
}

func (f adminFixture) wantCommitted(want ...int64) {
	f.Helper()
	got, err := f.CommittedOffsets(f.ctx, f.topic, f.topic)
	f.check(err)
	f.wantEqual(got, want)
}

func (f adminFixture) wantEqual(got, want any) {
	f.Helper()
	if !reflect.DeepEqual(got, want) {
		f.Fatalf("got %#v, want %#v", got, want)
	}
}

// wantProgress compares "committed start end lag" of each partition.
func (f adminFixture) wantProgress(want ...string) {
	f.Helper()
	var got []string
	for _, p := range f.describe().Partitions {
		got = append(got, fmt.Sprint(p.Committed, p.Start, p.End, p.Lag))
	}
	f.wantEqual(got, want)
}

func (f adminFixture) trim(p client.TopicPartition, before int64) {
	trimmed, err := kadm.NewClient(f.franz()).DeleteRecords(f.ctx, kadm.Offsets{p.Topic: {p.Partition: {At: before}}})
	f.check(errors.Join(err, trimmed.Error()))
}

func (f adminFixture) describes() {
	_, err := f.DescribeGroup(f.ctx, f.topic)
	f.wantErr(err, client.ErrUnknownGroup)
	for _, name := range []string{"", strings.Repeat("g", 70_000)} {
		_, err = f.DescribeGroup(f.ctx, name)
		f.wantErr(err, client.ErrInvalidRequest)
	}
	f.sendTo(f.p0, 0, 10)
	f.sendTo(f.p1, 0, 4)
	c := f.consumer(client.ConsumerConfig{Group: f.topic, ManualCommit: true})
	f.read(c, 14)
	f.wantProgress("-1 0 10 10", "-1 0 4 4")
	f.check(c.CommitOffsets(f.ctx, map[client.TopicPartition]int64{f.p0: 3}))
	f.wantProgress("3 0 10 7", "-1 0 4 4")
	info := f.describe()
	id := info.Members[0].ID
	f.wantEqual(info.Members, []client.GroupMember{{ID: id, ClientID: "ringlog-go", Host: "/127.0.0.1", Assigned: []client.TopicPartition{f.p0, f.p1}}})
	f.wantEqual([]any{info.Type, info.State, info.Lag(), info.Partitions[1].Member}, []any{"consumer", "Stable", int64(11), id})

	f.check(c.Close(f.ctx))
	f.trim(f.p0, 8)
	f.wantProgress("3 8 10 2", "-1 0 4 4")
	info = f.describe()
	f.wantEqual([]any{info.State, len(info.Members), info.Partitions[0].Member}, []any{"Empty", 0, ""})
}

func (f adminFixture) describesClassic() {
	f.sendTo(f.p0, 0, 1)
	member := f.franz(kgo.ConsumerGroup(f.topic), kgo.ConsumeTopics(f.topic), kgo.InstanceID("first"), kgo.DisableAutoCommit())
	f.check(member.PollFetches(f.ctx).Err())
	info := f.describe()
	f.wantEqual([]any{info.Type, info.Members[0].InstanceID, info.Members[0].Assigned}, []any{"classic", "first", []client.TopicPartition{f.p0, f.p1}})
	f.wantRejected(client.ResetConfig{Topics: []string{f.topic}, DryRun: true}, client.ErrGroupActive)
}

func (f adminFixture) resets() {
	p, began := f.producer(client.ProducerConfig{ManualPartition: true}), time.Now().Add(-time.Hour)
	for n := range 10 {
		f.check(p.ProduceAsync(f.ctx, client.Record{Topic: f.topic, Timestamp: began.Add(time.Duration(n) * time.Minute)}, nil))
	}
	f.check(p.Flush(f.ctx))
	f.sendTo(f.p1, 0, 4)
	f.trim(f.p0, 2)
	topics := []string{f.topic, f.topic}
	only := func(at client.Position) map[client.TopicPartition]client.Position {
		return map[client.TopicPartition]client.Position{f.p0: at}
	}

	f.reset(client.ResetConfig{Partitions: only(client.AtOffset(5)), CreateGroup: true})
	f.wantEqual(f.reset(client.ResetConfig{AllCommitted: true, To: client.Latest()}), []client.OffsetChange{{f.p0, 5, 10}})
	f.wantEqual(f.reset(client.ResetConfig{Topics: topics, DryRun: true}), []client.OffsetChange{{f.p0, 10, 2}, {f.p1, -1, 0}})
	f.wantCommitted(10, -1)
	f.reset(client.ResetConfig{Topics: topics, To: client.AtTime(began.Add(150 * time.Second))})
	f.wantCommitted(3, 0)
	f.reset(client.ResetConfig{Topics: topics, To: client.AtOffset(7), Clamp: true})
	f.wantCommitted(7, 4)
	f.reset(client.ResetConfig{Topics: topics, To: client.AtOffset(0), Clamp: true})
	f.wantCommitted(2, 0)
	f.reset(client.ResetConfig{Partitions: only(client.AtTime(time.Now()))})
	f.wantCommitted(10, 0)
	f.reset(client.ResetConfig{Topics: topics, To: client.Latest(), Partitions: only(client.AtOffset(9))})
	f.wantCommitted(9, 4)

	records := f.read(f.consumer(client.ConsumerConfig{Group: f.topic}), 1)
	f.wantEqual([]any{len(records), records[0].Offset}, []any{1, int64(9)})
}

func (f adminFixture) rejectsResets() {
	type positions = map[client.TopicPartition]client.Position
	topics := []string{f.topic}
	f.sendTo(f.p0, 0, 10)
	f.sendTo(f.p1, 0, 4)
	f.wantRejected(client.ResetConfig{Topics: topics}, client.ErrUnknownGroup)
	f.wantRejected(client.ResetConfig{AllCommitted: true, CreateGroup: true}, client.ErrInvalidRequest)
	f.reset(client.ResetConfig{Topics: topics, To: client.AtOffset(1), CreateGroup: true})

	f.wantRejected(client.ResetConfig{}, client.ErrInvalidRequest)
	f.wantRejected(client.ResetConfig{Topics: topics, AllCommitted: true}, client.ErrInvalidRequest)
	f.wantRejected(client.ResetConfig{Topics: topics, To: client.AtTime(time.Now().Add(time.Hour))}, client.ErrInvalidRequest)
	f.wantRejected(client.ResetConfig{Topics: topics, To: client.AtOffset(5)}, client.ErrOffsetOutOfRange)
	f.wantRejected(client.ResetConfig{Topics: topics, To: client.AtOffset(-1), Clamp: true}, client.ErrInvalidRequest)
	f.wantRejected(client.ResetConfig{Topics: []string{f.topic, "misspelled"}}, client.ErrUnknownTopic)
	for _, partition := range []int32{2, -1, -2} {
		f.wantRejected(client.ResetConfig{Partitions: positions{f.p0: {}, {Topic: f.topic, Partition: partition}: {}}}, client.ErrUnknownTopic)
	}
	f.read(f.consumer(client.ConsumerConfig{Group: f.topic, ManualCommit: true}), 1)
	f.wantRejected(client.ResetConfig{Topics: topics}, client.ErrGroupActive)
	f.wantCommitted(1, 1)
}

// meetsChanges changes the topic or the group between two requests of a call.
func (f adminFixture) meetsChanges() {
	config := client.ResetConfig{Topics: []string{f.topic}, CreateGroup: true}
	f.reset(config)
	info, err := f.after(wire.KindDescribeGroup, f.recreate).DescribeGroup(f.ctx, f.topic)
	f.check(err)
	f.wantEqual(len(info.Partitions), 0)

	_, err = f.after(wire.KindListOffsets, f.recreate).ResetOffsets(f.ctx, f.topic, config)
	f.wantErr(err, client.ErrUnknownTopic)
	f.wantCommitted(-1, -1)

	f.sendTo(f.p0, 0, 1)
	join := func() error {
		c, err := f.NewConsumer(f.ctx, client.ConsumerConfig{Topics: config.Topics, Group: f.topic, ManualCommit: true})
		if err == nil {
			f.Cleanup(func() { _ = c.Close(f.ctx) })
			_, err = c.Poll(f.ctx)
		}
		return f.inHook(err)
	}
	_, err = f.after(wire.KindDescribeGroup, join).ResetOffsets(f.ctx, f.topic, config)
	f.wantErr(err, client.ErrGroupActive)
	f.wantCommitted(-1, -1)
}

func (f adminFixture) resetsInOpenTransaction() {
	f.sendTo(f.p0, 0, 3)
	p := f.producer(client.ProducerConfig{TransactionalID: f.topic, TransactionTimeout: 10 * time.Minute, ManualPartition: true})
	f.send(p, 3, 5)
	f.check(p.Flush(f.ctx))
	f.reset(client.ResetConfig{Partitions: map[client.TopicPartition]client.Position{f.p0: client.AtOffset(5)}, CreateGroup: true})
	f.reset(client.ResetConfig{AllCommitted: true, To: client.Latest()})
	f.wantProgress("3 0 5 2", "-1 0 0 0")
	f.check(p.CommitTransaction(f.ctx))
	c := f.consumer(client.ConsumerConfig{Group: f.topic, ManualCommit: true})
	f.wantNumbers(f.read(c, 2), 3, 5)
	f.check(c.Close(f.ctx))
}

func (f adminFixture) rejectsQueue() {
	f.sendTo(f.p0, 0, 1)
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	f.check(f.Work(ctx, client.WorkerConfig{Group: f.topic, Topics: []string{f.topic}}, func(context.Context, client.Job) error {
		stop()
		return nil
	}))
	_, err := f.DescribeGroup(f.ctx, f.topic)
	f.wantErr(err, client.ErrInvalidRequest)
	f.wantRejected(client.ResetConfig{Topics: []string{f.topic}, CreateGroup: true, DryRun: true}, client.ErrInvalidRequest)
}
