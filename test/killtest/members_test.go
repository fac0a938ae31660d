package killtest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

const (
	membersMax    = 4
	partitionsMax = 12
)

// crew is a consumer group of franz-go's clients that come and go, on a topic of its own.
type crew struct {
	*testing.T
	group   string
	subject *subject
	address string
	options []kgo.Opt
	members []*crewMember
	leaving sync.WaitGroup

	// partitions is how many the topic has by now; producers go on with those that it was created with.
	partitions             int32
	joined, left, vanished int

	mu        sync.Mutex
	committed map[int32]int64 // by partition: the largest offset whose commit was answered with success, or that was read
	commits   int             // answered with success
}

type crewMember struct {
	client *kgo.Client
	plug   *plug
	stop   context.CancelFunc
	done   chan struct{}
}

// TestKillWithMembers kills the broker while members of two groups, one of each protocol, join, leave and vanish without a
// word, and their topics get more partitions: no committed offset falls back or is lost, and when it is quiet each
// group settles with whoever is there and has consumed everything. Scenario 49 of test/README.md.
func TestKillWithMembers(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	seed := *seedFlag
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("again: go test ./test/killtest -v -run '%s' -args -kills=%d -seed=%d", t.Name(), *killsFlag, seed)
	random := rand.New(rand.NewPCG(seed, 5))
	broker := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{
		"--set", "group.initial.rebalance.delay.ms=20", "--set", "group.min.session.timeout.ms=500",
		"--set", "group.consumer.heartbeat.interval.ms=50", "--set", "group.consumer.min.heartbeat.interval.ms=50",
		"--set", "group.consumer.session.timeout.ms=1000", "--set", "group.consumer.min.session.timeout.ms=500",
	}})
	crews := []*crew{newCrew(t, broker.Address, "classic"), newCrew(t, broker.Address, "consumer", kgo.ServerSideBalancer())}
	subjects := []*subject{crews[0].subject, crews[1].subject}
	times := 2 * *killsFlag
	for kills := 0; kills < times && !t.Failed(); kills++ {
		load := startLoad(t, subjects, random)
		for range 1 + random.IntN(3) {
			crews[0].change(random)
			crews[1].change(random)
			pause(t, 0, 200*time.Millisecond, random)
		}
		broker.Kill()
		if random.IntN(2) == 0 {
			crews[random.IntN(2)].change(random) // while nobody is there
		}
		broker.Restart()
		for _, c := range crews {
			c.checkCommitted()
		}
		load.finish()
		if random.IntN(5) == 0 {
			crews[random.IntN(2)].grow()
		}
	}
	for _, c := range crews {
		c.leaving.Wait()
		c.awaitSettled()
		c.subject.read(t, broker.Address)
		c.subject.check(t)
		t.Logf("%s, %d kills: %d members joined, %d left, %d vanished; %d commits; %d partitions in the end; %s",
			c.group, times, c.joined, c.left, c.vanished, c.commits, c.partitions, totals([]*subject{c.subject}))
		if c.commits == 0 {
			t.Errorf("%s: nothing was committed: this has shown nothing", c.group)
		}
	}
}

// newCrew creates a topic, its producers, and a group with two members.
func newCrew(t *testing.T, address, group string, options ...kgo.Opt) *crew {
	t.Helper()
	s := &subject{topic: "of-" + group, partitions: 6, retries: true, options: []kgo.Opt{kgo.StopProducerOnDataLossDetected()}}
	s.create(t, address)
	c := &crew{T: t, group: group, subject: s, address: address, options: options, partitions: s.partitions, committed: map[int32]int64{}}
	t.Cleanup(c.disband)
	c.join()
	c.join()
	return c
}

// change has a member join, leave or vanish.
func (c *crew) change(random *rand.Rand) {
	if len(c.members) < membersMax && (len(c.members) < 2 || random.IntN(2) == 0) {
		c.join()
		return
	}
	c.leave(random.IntN(len(c.members)), random.IntN(3) == 0)
}

func (c *crew) join() {
	c.Helper()
	ctx, stop := context.WithCancel(context.Background())
	plug := newPlug()
	client := newClient(c.T, c.address, append([]kgo.Opt{
		kgo.WithContext(ctx), kgo.Dialer(plug.dial),
		kgo.ConsumerGroup(c.group), kgo.ConsumeTopics(c.subject.topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchMaxWait(100 * time.Millisecond), kgo.HeartbeatInterval(100 * time.Millisecond), kgo.SessionTimeout(time.Second),
		kgo.RebalanceTimeout(5 * time.Second), kgo.AutoCommitInterval(100 * time.Millisecond), kgo.AutoCommitCallback(c.note),
		kgo.MetadataMaxAge(time.Second), // a classic group learns of new partitions by its leader's metadata
	}, c.options...)...)
	member := &crewMember{client, plug, stop, make(chan struct{})}
	go func() {
		defer close(member.done)
		for {
			fetches := client.PollFetches(ctx)
			for record := range fetches.RecordsAll() {
				c.subject.history.See(c.subject.identify(record))
			}
			if ctx.Err() != nil || fetches.IsClientClosed() {
				return
			}
		}
	}()
	c.members = append(c.members, member)
	c.joined++
}

// leave has a member leave, however long that takes it, or vanish: then its connections are gone at once, and the
// coordinator is told nothing.
func (c *crew) leave(index int, vanishes bool) {
	member := c.members[index]
	c.members = append(c.members[:index], c.members[index+1:]...)
	if vanishes {
		c.vanished++
		member.plug.pull()
		member.stop()
	} else {
		c.left++
	}
	c.leaving.Go(func() {
		member.client.CloseAllowingRebalance()
		member.stop()
		<-member.done
	})
}

func (c *crew) disband() {
	for len(c.members) > 0 {
		c.leave(0, false)
	}
	c.leaving.Wait()
}

// grow gives the topic another partition, with a record that somebody must come for.
func (c *crew) grow() {
	c.Helper()
	if c.partitions == partitionsMax {
		return
	}
	ctx, cancel := context.WithTimeout(c.Context(), patience)
	defer cancel()
	client := newClient(c.T, c.address, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	added, err := kadm.NewClient(client).UpdatePartitions(ctx, int(c.partitions)+1, c.subject.topic)
	if err == nil {
		err = added.Error()
	}
	if err != nil {
		c.Fatalf("adding a partition: %v", err)
	}
	id, record := c.subject.newRecord(testProducer, c.partitions)
	if err := client.ProduceSync(ctx, record).FirstErr(); err != nil {
		c.Fatalf("the first record of a new partition: %v", err)
	}
	c.subject.acknowledge(id, record)
	c.partitions++
}

// note remembers what a member was told is committed.
func (c *crew) note(_ *kgo.Client, request *kmsg.OffsetCommitRequest, response *kmsg.OffsetCommitResponse, err error) {
	if err != nil || response == nil {
		return
	}
	failed := map[int32]bool{}
	for _, topic := range response.Topics {
		for _, partition := range topic.Partitions {
			failed[partition.Partition] = partition.ErrorCode != 0
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, topic := range request.Topics {
		for _, partition := range topic.Partitions {
			if bad, answered := failed[partition.Partition]; answered && !bad {
				c.commits++
				c.committed[partition.Partition] = max(c.committed[partition.Partition], partition.Offset)
			}
		}
	}
}

// checkCommitted looks for everything that was committed, and returns what is.
func (c *crew) checkCommitted() map[int32]int64 {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), patience)
	defer cancel()
	c.mu.Lock()
	promised := map[int32]int64{}
	for partition, offset := range c.committed {
		promised[partition] = offset
	}
	c.mu.Unlock()
	client := newClient(c.T, c.address)
	defer client.Close()
	fetched, err := kadm.NewClient(client).FetchOffsets(ctx, c.group)
	if err == nil {
		err = fetched.Error()
	}
	if err != nil {
		c.Fatalf("%s: asking for committed offsets: %v", c.group, err)
	}
	found := map[int32]int64{}
	fetched.Each(func(offset kadm.OffsetResponse) { found[offset.Partition] = offset.At })
	c.mu.Lock()
	defer c.mu.Unlock()
	for partition, offset := range promised {
		if at, there := found[partition]; !there || at < offset {
			c.Errorf("%s: the committed offset of partition %d is %d (there: %t); %d was promised", c.group, partition, at, there, offset)
		}
	}
	for partition, offset := range found {
		c.committed[partition] = max(c.committed[partition], offset)
	}
	return found
}

// awaitSettled waits until the group is stable with all members that are there, and everything is consumed and committed.
func (c *crew) awaitSettled() {
	c.Helper()
	client := newClient(c.T, c.address)
	defer client.Close()
	admin := kadm.NewClient(client)
	ctx, cancel := context.WithTimeout(c.Context(), patience)
	defer cancel()
	ends, err := admin.ListEndOffsets(ctx, c.subject.topic)
	if err != nil {
		c.Fatal(err)
	}
	await(c.T, fmt.Sprintf("a stable %s group of %d that has consumed everything", c.group, len(c.members)), func() bool {
		groups, err := admin.ListGroups(ctx)
		if err != nil || groups[c.group].State != "Stable" || c.count(ctx, admin) != len(c.members) {
			return false
		}
		committed, records := c.checkCommitted(), int64(0)
		behind := false
		ends.Each(func(end kadm.ListedOffset) {
			records += end.Offset
			behind = behind || end.Offset > 0 && committed[end.Partition] != end.Offset
		})
		return !behind && int64(c.subject.history.Seen()) == records
	})
}

// count asks of how many members the group is; -1 is no answer.
func (c *crew) count(ctx context.Context, admin *kadm.Client) int {
	if len(c.options) == 0 {
		groups, err := admin.DescribeGroups(ctx, c.group)
		if err != nil || groups[c.group].Err != nil {
			return -1
		}
		return len(groups[c.group].Members)
	}
	groups, err := admin.DescribeConsumerGroups(ctx, c.group)
	if err != nil || groups[c.group].Err != nil {
		return -1
	}
	return len(groups[c.group].Members)
}
