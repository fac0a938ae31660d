package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/test/kit/ringlogtest"
)

// benchMember is a member of a group on a connection of its own. It says what clients say, when they say it,
// and does nothing else.
type benchMember struct {
	socket     net.Conn
	group, id  string
	generation int32 // or the member's epoch
}

// benchProtocol is how members of one protocol join and stay.
type benchProtocol struct {
	name string
	// join returns when the member is one.
	join func(*benchMember) error
	// beat is one heartbeat, and all that follows from it at once.
	beat func(*benchMember) error
	// interval is that of the heartbeats of clients that have set none.
	interval time.Duration
}

var benchProtocols = []benchProtocol{
	{"classic", (*benchMember).joinClassic, (*benchMember).beatClassic, 3 * time.Second},
	{"consumer", (*benchMember).joinConsumer, (*benchMember).beatConsumer, 5 * time.Second},
}

const benchTopic = "shared"

// joinClassic joins and synchronizes, again for as long as others come in between. The leader gives nobody anything: what an
// assignor takes is the client's time.
func (m *benchMember) joinClassic() error {
	for {
		join := kmsg.NewPtrJoinGroupRequest()
		join.Version, join.Group, join.MemberID, join.ProtocolType = 5, m.group, m.id, "consumer"
		join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = 45_000, 300_000
		metadata := kmsg.NewConsumerMemberMetadata()
		metadata.Topics = []string{benchTopic}
		join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: metadata.AppendTo(nil)}}
		joined, err := ringlogtest.Exchange[*kmsg.JoinGroupResponse](m.socket, join)
		if err != nil {
			return err
		}
		m.id, m.generation = joined.MemberID, joined.Generation
		if joined.ErrorCode == kerr.MemberIDRequired.Code || joined.ErrorCode == kerr.RebalanceInProgress.Code {
			continue
		} else if joined.ErrorCode != 0 {
			return kerr.ErrorForCode(joined.ErrorCode)
		}
		synchronize := kmsg.NewPtrSyncGroupRequest()
		synchronize.Version, synchronize.Group, synchronize.MemberID, synchronize.Generation = 3, m.group, m.id, m.generation
		for _, member := range joined.Members {
			synchronize.GroupAssignment = append(synchronize.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: member.MemberID, MemberAssignment: make([]byte, 40)})
		}
		synced, err := ringlogtest.Exchange[*kmsg.SyncGroupResponse](m.socket, synchronize)
		if err != nil {
			return err
		}
		if synced.ErrorCode != kerr.RebalanceInProgress.Code {
			return kerr.ErrorForCode(synced.ErrorCode)
		}
	}
}

func (m *benchMember) beatClassic() error {
	beat := kmsg.NewPtrHeartbeatRequest()
	beat.Version, beat.Group, beat.MemberID, beat.Generation = 3, m.group, m.id, m.generation
	answer, err := ringlogtest.Exchange[*kmsg.HeartbeatResponse](m.socket, beat)
	if err != nil {
		return err
	}
	if answer.ErrorCode == kerr.RebalanceInProgress.Code {
		return m.joinClassic()
	}
	return kerr.ErrorForCode(answer.ErrorCode)
}

func (m *benchMember) joinConsumer() error {
	m.generation = 0
	return m.beatConsumer()
}

// beatConsumer acknowledges at once what it is given.
func (m *benchMember) beatConsumer() error {
	beat := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	beat.Version, beat.Group, beat.MemberID, beat.MemberEpoch = 1, m.group, m.id, m.generation
	if m.generation == 0 {
		beat.RebalanceTimeoutMillis, beat.SubscribedTopicNames, beat.Topics = 300_000, []string{benchTopic}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	for {
		answer, err := ringlogtest.Exchange[*kmsg.ConsumerGroupHeartbeatResponse](m.socket, beat)
		if err != nil {
			return err
		}
		if answer.ErrorCode != 0 {
			return kerr.ErrorForCode(answer.ErrorCode)
		}
		m.generation = answer.MemberEpoch
		if answer.Assignment == nil {
			return nil
		}
		beat = kmsg.NewPtrConsumerGroupHeartbeatRequest()
		beat.Version, beat.Group, beat.MemberID, beat.MemberEpoch, beat.Topics = 1, m.group, m.id, m.generation, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, of := range answer.Assignment.Topics {
			beat.Topics = append(beat.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: of.TopicID, Partitions: of.Partitions})
		}
	}
}

// benchBroker is a broker in a process of its own, and connections to it.
type benchBroker struct {
	*ringlogtest.Broker
	admin   *kadm.Client
	sockets []net.Conn
}

func newBenchBroker(b *testing.B, connections int, flags ...string) *benchBroker {
	b.Helper()
	broker := &benchBroker{Broker: ringlogtest.Start(b, ringlogtest.Options{Flags: flags})}
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Address))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(client.Close)
	broker.admin = kadm.NewClient(client)
	if created, err := broker.admin.CreateTopic(b.Context(), int32(connections), 1, nil, benchTopic); errors.Join(err, created.Err) != nil {
		b.Fatal(err, created.Err)
	}
	if _, err := broker.admin.FetchOffsets(b.Context(), "first"); err != nil { // makes the offsets topic
		b.Fatal(err)
	}
	broker.connect(b, connections)
	return broker
}

func (broker *benchBroker) connect(b *testing.B, connections int) {
	b.Helper()
	for _, socket := range broker.sockets {
		socket.Close()
	}
	broker.sockets = nil
	for range connections {
		socket, err := net.Dial("tcp", broker.Address)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { socket.Close() })
		broker.sockets = append(broker.sockets, socket)
	}
}

// gather has a member join on every connection at once, and returns them when the group is stable with all of them. Until then
// each sends a heartbeat in every interval.
func (broker *benchBroker) gather(b *testing.B, protocol *benchProtocol, group string, interval time.Duration) []*benchMember {
	b.Helper()
	members := make([]*benchMember, len(broker.sockets))
	stable := make(chan struct{})
	var joined atomic.Int64
	var running sync.WaitGroup
	for n, socket := range broker.sockets {
		members[n] = &benchMember{socket: socket, group: group}
		if protocol.name == "consumer" {
			members[n].id = fmt.Sprintf("member-%d", n)
		}
		running.Go(func() {
			err := protocol.join(members[n])
			joined.Add(1)
			pace := time.NewTicker(interval)
			defer pace.Stop()
			for err == nil {
				select {
				case <-stable:
					return
				case <-pace.C:
					err = protocol.beat(members[n])
				}
			}
			b.Errorf("member %d of %s: %v", n, group, err)
		})
	}
	look := time.NewTicker(20 * time.Millisecond)
	defer look.Stop()
	for !b.Failed() && (joined.Load() < int64(len(members)) || broker.stableMembers(b.Context(), protocol, group) < len(members)) {
		<-look.C
	}
	close(stable)
	running.Wait()
	if b.Failed() {
		b.FailNow()
	}
	return members
}

// stableMembers is how many members a group has, if it is stable.
func (broker *benchBroker) stableMembers(ctx context.Context, protocol *benchProtocol, group string) int {
	if protocol.name == "consumer" {
		groups, err := broker.admin.DescribeConsumerGroups(ctx, group)
		if err != nil || groups[group].State != "Stable" {
			return 0
		}
		return len(groups[group].Members)
	}
	groups, err := broker.admin.DescribeGroups(ctx, group)
	if err != nil || groups[group].State != "Stable" {
		return 0
	}
	return len(groups[group].Members)
}

func (broker *benchBroker) processorSeconds() float64 {
	return broker.Metric("process_cpu_seconds_total")
}

// BenchmarkGroupJoins has 1,000 members start together, each on its connection, with the broker's defaults and the heartbeats that
// clients have by default, and takes the time until the group is stable with all of them.
//
//	go test ./cmd/ringlog -run - -bench GroupJoins -benchtime 5x
func BenchmarkGroupJoins(b *testing.B) {
	const members = 1000
	for _, protocol := range benchProtocols {
		b.Run(protocol.name, func(b *testing.B) {
			broker := newBenchBroker(b, members)
			var took, processor float64
			for n := range b.N {
				broker.connect(b, members)
				before, began := broker.processorSeconds(), time.Now()
				broker.gather(b, &protocol, fmt.Sprint("group-", n), protocol.interval)
				took += time.Since(began).Seconds()
				processor += broker.processorSeconds() - before
			}
			b.ReportMetric(took/float64(b.N), "s/stable")
			b.ReportMetric(processor/float64(b.N), "cpu-s/stable")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// BenchmarkGroupHeartbeats is of 10,000 members in ten groups on 1,000 connections: first as fast as they are answered, 250 at a
// time; then at the pace of clients that have set none, which is what so many members cost a broker all the time.
//
//	go test ./cmd/ringlog -run - -bench GroupHeartbeats -benchtime 300000x
func BenchmarkGroupHeartbeats(b *testing.B) {
	const connections, groups, workers = 1000, 10, 250
	for _, protocol := range benchProtocols {
		b.Run(protocol.name, func(b *testing.B) {
			broker := newBenchBroker(b, connections, "--set", "group.initial.rebalance.delay.ms=100")
			shares := make([][]*benchMember, workers) // of the members, by connection
			for group := range groups {
				for n, member := range broker.gather(b, &protocol, fmt.Sprint("group-", group), 200*time.Millisecond) {
					shares[n%workers] = append(shares[n%workers], member)
				}
			}
			// beat has every worker go round its members, after a pause each time, until it is enough.
			beat := func(b *testing.B, pause time.Duration, enough func() bool) {
				waits := make([][]time.Duration, workers)
				var running sync.WaitGroup
				before, began := broker.processorSeconds(), time.Now()
				for worker, share := range shares {
					running.Go(func() {
						var pace <-chan time.Time
						if pause > 0 {
							<-time.After(time.Duration(worker) * pause / workers) // not all at once
							ticker := time.NewTicker(pause)
							defer ticker.Stop()
							pace = ticker.C
						}
						for n := 0; !enough(); n++ {
							if pace != nil {
								<-pace
							}
							asked := time.Now()
							if err := protocol.beat(share[n%len(share)]); err != nil {
								b.Error(err)
								return
							}
							waits[worker] = append(waits[worker], time.Since(asked))
						}
					})
				}
				running.Wait()
				took, processor := time.Since(began).Seconds(), broker.processorSeconds()-before
				all := slices.Sorted(slices.Values(slices.Concat(waits...)))
				b.ReportMetric(float64(len(all))/took, "beats/s")
				b.ReportMetric(float64(all[len(all)/2].Microseconds())/1000, "p50-ms")
				b.ReportMetric(float64(all[len(all)*99/100].Microseconds())/1000, "p99-ms")
				b.ReportMetric(100*processor/took, "%core")
				b.ReportMetric(0, "ns/op")
			}
			b.Run("fast", func(b *testing.B) {
				var sent atomic.Int64
				beat(b, 0, func() bool { return sent.Add(1) > int64(b.N) })
			})
			b.Run("paced", func(b *testing.B) {
				end := time.Now().Add(4 * protocol.interval)
				beat(b, protocol.interval*workers/(connections*groups), func() bool { return time.Now().After(end) })
			})
		})
	}
}
