package clienttest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/pacing"
	"ringlog/test/kit/ringlogtest"
)

var rolling = flag.Bool("rolling", false, "run against three brokers that get a rolling restart during each test")

// oneCoordinator puts all groups on one broker, and all transactions on one.
var oneCoordinator = []string{"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0"}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startRollingCluster returns the addresses of a cluster whose nodes are restarted in turn, starting three seconds into the test.
func startRollingCluster(t *testing.T) *ringlogtest.Broker {
	cluster := ringlogtest.StartCluster(t, 3)
	var roller sync.WaitGroup
	t.Cleanup(roller.Wait)
	roller.Go(func() {
		ctx := t.Context()
		for _, node := range cluster.Nodes {
			if pacing.Sleep(ctx, 3*time.Second) != nil {
				return
			}
			t.Logf("restarting node %d", node.ID)
			if err := errors.Join(node.Stop(), node.Start(ctx), cluster.AwaitInSync(ctx)); err != nil && ctx.Err() == nil {
				t.Error(err)
				return
			}
		}
	})
	return &ringlogtest.Broker{Address: strings.Join(cluster.Brokers(), ",")}
}

// committedOffset returns a group's offset in partition 0 of a topic, or 0. It uses a new client, because
// franz-go's OffsetFetch keeps dialing a stopped coordinator until the next metadata refresh.
func committedOffset(ctx context.Context, address, group, topic string) (int64, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(address, ",")...))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	offsets, err := kadm.NewClient(client).FetchOffsets(ctx, group)
	offset, _ := offsets.Lookup(topic, 0)
	return offset.At, errors.Join(err, offset.Err)
}

// awaitOffset waits until a group's offset in partition 0 is at least want.
func awaitOffset(t *testing.T, address, group, topic string, want int64) {
	t.Helper()
	check(t, devcluster.Await(t.Context(), "group "+group, func(ctx context.Context) error {
		got, err := committedOffset(ctx, address, group, topic)
		if err == nil && got < want {
			err = fmt.Errorf("it is at offset %d of %s, want %d", got, topic, want)
		}
		return err
	}))
}

// Each client's transactional producer and group consumer must advance while any one broker is stopped.
func TestEveryClientSurvivesARollingRestart(t *testing.T) {
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			requireClient(t, c.run)
			cluster := ringlogtest.StartCluster(t, 3, oneCoordinator...)
			reader := committedReader(t, "numbers", cluster.Brokers()...)
			admin, address := kadm.NewClient(reader), strings.Join(cluster.Brokers(), ",")
			_, err := admin.CreateTopic(t.Context(), 1, 3, nil, "numbers")
			check(t, err)
			launch(t, slices.Concat(c.run, []string{"count", address, "numbers", "counter"}))
			launch(t, slices.Concat(c.run, []string{"follow", address, "numbers", "follower"}))
			numbers := sequence{reader: reader, exact: c.name != "kafka-go"}
			advance := func() {
				numbers.advance(t)
				if numbers.exact {
					awaitOffset(t, address, "counter", "numbers", numbers.last)
				}
				awaitOffset(t, address, "follower", "numbers", numbers.offset)
			}
			advance()
			for _, node := range cluster.Nodes {
				t.Logf("%s: stopping node %d", time.Now().Format(time.TimeOnly), node.ID)
				check(t, node.Stop())
				advance()
				check(t, node.Start(t.Context()))
				check(t, cluster.AwaitInSync(t.Context()))
			}
			advance()
			t.Logf("%d records, longest pause %v", numbers.last, numbers.pause)
		})
	}
}

// sequence checks the records of the count command.
type sequence struct {
	reader *kgo.Client
	exact  bool // there are no duplicates

	last, offset int64
	written      time.Time
	pause        time.Duration // the longest between two records
}

// advance reads up to the third record written after the call.
func (s *sequence) advance(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for began, fresh := time.Now(), 0; fresh < 3; {
		for r := range s.reader.PollFetches(ctx).RecordsAll() {
			number, _ := strconv.ParseInt(string(r.Value), 10, 64)
			if number != s.last+1 && (s.exact || number != s.last) {
				t.Fatalf("read %s after %d", r.Value, s.last)
			}
			if s.last > 1 {
				s.pause = max(s.pause, r.Timestamp.Sub(s.written))
			}
			s.last, s.offset, s.written = number, r.Offset, r.Timestamp
			if r.Timestamp.After(began) {
				fresh++
			}
		}
		if ctx.Err() != nil {
			t.Fatalf("the producer froze after %d records", s.last)
		}
	}
}

// librdkafka must see NOT_COORDINATOR from a broker that Metadata still lists.
func TestStoppingCoordinatorAnswersWhileListed(t *testing.T) {
	t.Parallel()
	cluster := ringlogtest.StartCluster(t, 3, oneCoordinator...)
	found := kadm.NewClient(committedReader(t, "none", cluster.Brokers()...)).FindGroupCoordinators(t.Context(), "g")
	check(t, found.Error())
	at := slices.IndexFunc(cluster.Nodes, func(n *devcluster.Node) bool { return n.ID == found["g"].NodeID })
	coordinator := cluster.Nodes[at]
	var sockets []net.Conn
	for _, node := range cluster.Nodes {
		socket, err := net.Dial("tcp", node.Kafka)
		check(t, err)
		defer socket.Close()
		sockets = append(sockets, socket)
		for known := false; !known; { // the broker serves this connection and has the offsets topic
			metadata, err := ringlogtest.Exchange[*kmsg.MetadataResponse](socket, &kmsg.MetadataRequest{Version: 8})
			check(t, err)
			known = len(metadata.Topics) > 0
		}
	}
	// view returns whether a broker has seen the handover, and whether it lists the coordinator.
	view := func(socket net.Conn) (moved, listed bool) {
		metadata, err := ringlogtest.Exchange[*kmsg.MetadataResponse](socket, &kmsg.MetadataRequest{Version: 8})
		check(t, err)
		return metadata.Topics[0].Partitions[0].Leader != coordinator.ID,
			slices.ContainsFunc(metadata.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == coordinator.ID })
	}
	var stopping sync.WaitGroup
	defer stopping.Wait()
	stopping.Go(func() {
		if err := coordinator.Stop(); err != nil {
			t.Error(err)
		}
	})
	for i, socket := range sockets {
		for moved, listed := false, true; !moved; {
			if moved, listed = view(socket); !listed {
				t.Fatalf("node %d dropped the coordinator from Metadata at the handover", cluster.Nodes[i].ID)
			}
		}
	}
	for code := int16(0); code != kerr.NotCoordinator.Code; {
		response, err := ringlogtest.Exchange[*kmsg.HeartbeatResponse](sockets[at], &kmsg.HeartbeatRequest{Group: "g", MemberID: "m"})
		check(t, err)
		code = response.ErrorCode
	}
	stopping.Wait()
	if _, listed := view(sockets[(at+1)%len(sockets)]); listed {
		t.Error("the stopped broker is still listed")
	}
}
