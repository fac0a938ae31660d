package chaos

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"ringlog/admin/drill"
	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/netns"
)

func (l *lab) steps() map[string][]drill.Step {
	const fromPeers, toPeers = "iif eth0 ip saddr != " + netns.Clients, "oif eth0 ip daddr != " + netns.Clients
	split := l.partition("cut off from peers", fromPeers, toPeers)
	deaf := l.partition("receives nothing from peers", fromPeers, "")
	mute := l.partition("sends nothing to peers", "", toPeers)
	unplugged := l.partition("cut off from peers and clients", "iif eth0", "oif eth0")
	partial := l.partition("cut off from nodes 1 and 2", "iif eth0 ip saddr "+netns.Host(1)+"-"+netns.Host(2), "")
	unanswered := l.partition("responses to clients are lost", "", "ip daddr "+netns.Clients)
	power := drill.Fault{Name: "power cut", Inject: func(_ *drill.Run, n *devcluster.Node) error { return l.cutPower(n) }, Heal: drill.Kill.Heal}
	return map[string][]drill.Step{
		"process": drill.ProcessSteps(session),
		"network": {
			drill.Failover(split, drill.Leader), drill.Failover(unplugged, drill.Controller), drill.Failover(deaf, drill.Controller),
			drill.Failover(mute, drill.Leader), drill.Overlap(3*session, partial), drill.Overlap(2*session, drill.Kill, unanswered),
			drill.Overlap(2*session, split, deaf),
		},
		"power":    {l.cutAllPower, l.cutAllPower, drill.Overlap(2*session, power, split)},
		"restore":  {drill.RestoreStale(true, l.cutPower), drill.RestoreStale(true, l.cutPower), drill.RestoreStale(false, l.cutPower)},
		"slow":     {slowDown(drill.Leader), slowDown(drill.Follower), slowDown(drill.Controller)},
		"unmount":  {unmount},
		"clone":    {clone},
		"store":    {l.swapStore},
		"wipe":     {wipe},
		"flip":     {l.flipBit},
		"reassign": {reassign, reassign},
	}
}

func (l *lab) partition(name, incoming, outgoing string) drill.Fault {
	return drill.Fault{
		Name:   name,
		Inject: func(_ *drill.Run, n *devcluster.Node) error { return l.network.drop(n.ID, incoming, outgoing) },
		Heal:   func(_ *drill.Run, n *devcluster.Node) error { return l.network.drop(n.ID, "", "") },
	}
}

// cutPower pauses the nodes first, so that none acknowledges anything after the cut.
func (l *lab) cutPower(nodes ...*devcluster.Node) error {
	for _, n := range nodes {
		n.Pause()
	}
	for _, n := range nodes {
		l.disks[n.ID].Cut(func() {})
		n.Kill()
	}
	for _, n := range nodes {
		l.disks[n.ID].PowerOn()
	}
	return nil
}

func (l *lab) cutAllPower(ctx context.Context, r *drill.Run, _ *rand.Rand) error {
	r.Log("all nodes: power cut")
	l.powerCuts++
	if err := l.cutPower(r.Nodes...); err != nil {
		return err
	}
	return r.Start(ctx)
}

// wipe empties one disk. Like flipBit it begins and ends in sync, so that only a minority of copies is ever damaged.
func wipe(ctx context.Context, r *drill.Run, random *rand.Rand) error {
	fault := drill.Fault{Name: "disk wiped", Heal: drill.Kill.Heal, Inject: func(_ *drill.Run, n *devcluster.Node) error {
		n.Kill()
		return os.RemoveAll(n.DataDir)
	}}
	role := []drill.Role{drill.Leader, drill.Controller}[random.IntN(2)]
	if err := drill.Failover(fault, role)(ctx, r, random); err != nil {
		return err
	}
	return r.Settle()
}

// flipBit corrupts a stored batch of one replica and waits for the cluster to repair it.
func (l *lab) flipBit(ctx context.Context, r *drill.Run, random *rand.Rand) error {
	if err := r.Settle(); err != nil {
		return err
	}
	partition := random.Int32N(partitions)
	node, err := r.Find([]drill.Role{drill.Leader, drill.Follower}[random.IntN(2)], partition)
	if err != nil {
		return err
	}
	dump := []string{l.binary, "dump", fmt.Sprint(drill.Topic, "-", partition), "--data-dir", node.DataDir}
	var offset int64
	err = r.Apply(drill.Terminate, node, func() (err error) {
		r.Log(fmt.Sprintf("node %d: bit flip in partition %d", node.ID, partition))
		offset, err = corruptBatch(dump, node.DataDir, random)
		return err
	})
	if err == nil {
		err = devcluster.Await(ctx, "the repair", func(ctx context.Context) error {
			fetchFrom(ctx, node, partition, offset)
			return netns.Feed("", l.binary, "dump", "--verify", "--live", "--data-dir", node.DataDir)
		})
	}
	if err != nil {
		return err
	}
	return r.Settle()
}

func corruptBatch(dump []string, dataDir string, random *rand.Rand) (offset int64, err error) {
	output, err := exec.Command(dump[0], append(dump[1:], "--json")...).Output()
	lines := slices.Collect(bytes.Lines(output))
	if err != nil || len(lines) == 0 {
		return 0, fmt.Errorf("%s lists no batches: %v", dump, err)
	}
	var batch struct {
		File            string
		Position, Bytes int
		Offset          int64 `json:"base_offset"`
	}
	if err := json.Unmarshal(lines[int(random.Float64()*float64(len(lines)))], &batch); err != nil {
		return 0, err
	}
	path := filepath.Join(dataDir, "logs", batch.File)
	data, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	data[batch.Position+int(random.Float64()*float64(batch.Bytes))] ^= 1 << random.IntN(8)
	return batch.Offset, os.WriteFile(path, data, 0o600)
}

// fetchFrom makes a replica read a batch, which finds corruption a minute before the scrubber would.
func fetchFrom(ctx context.Context, node *devcluster.Node, partition int32, offset int64) {
	client, err := kgo.NewClient(kgo.SeedBrokers(node.Kafka), kgo.MaxVersions(kversion.V2_8_0())) // fetches by topic name
	if err != nil {
		return
	}
	defer client.Close()
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 1<<20
	request := kmsg.NewPtrFetchRequest()
	request.MinBytes, request.MaxWaitMillis, request.Rack = 1, 200, fmt.Sprint("rack-", node.ID)
	request.Topics = []kmsg.FetchRequestTopic{{Topic: drill.Topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	_, _ = request.RequestWith(ctx, client.SeedBrokers()[0])
}

// reassign moves a partition and kills a node while the move is in flight.
func reassign(ctx context.Context, r *drill.Run, random *rand.Rand) error {
	var replicas []int32
	for _, i := range random.Perm(len(r.Nodes))[:drill.Replicas] {
		replicas = append(replicas, r.Nodes[i].ID)
	}
	request := kadm.AlterPartitionAssignmentsReq{drill.Topic: {random.Int32N(partitions): replicas}}
	r.Log(fmt.Sprint("reassign ", request))
	err := devcluster.Await(ctx, "the reassignment to start", func(ctx context.Context) error {
		responses, err := r.Admin.AlterPartitionAssignments(ctx, request)
		return cmp.Or(err, responses.Error())
	})
	if err != nil {
		return err
	}
	return drill.Overlap(session, drill.Kill)(ctx, r, random)
}
