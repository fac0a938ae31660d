package costtest

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/auth/clientauth"
	"ringlog/record"
	"ringlog/test/kit/ringlogtest"
)

const (
	lanes = 8
	nodes = 3
	topic = "costs"
)

// patient keeps leaders and the ISR in place, however slow the traced brokers are.
var patient = []string{"broker.session.timeout.ms=120000", "replica.lag.time.max.ms=120000", "ringlog.leader.silence.ms=0", "ringlog.replica.stall.ms=0"}

// rig is a traced cluster. Its first node leads the partitions of all lanes.
type rig struct {
	t       *testing.T
	program *program
	leader  *devcluster.Node
	auth    clientauth.Config
	tracers []*tracer
	lanes   [lanes]*lane
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// avoidFsyncWaits keeps requests short, so that few timers fire during one.
func avoidFsyncWaits(t *testing.T, o *devcluster.Options) {
	const tmpfs, bytesMin = "/dev/shm", 3 << 30
	var space unix.Statfs_t
	if unix.Statfs(tmpfs, &space) != nil || space.Bavail*uint64(space.Bsize) < bytesMin || unix.Access(tmpfs, unix.W_OK) != nil {
		o.Settings = append(o.Settings, "log.flush.interval.messages=1000000")
		return
	}
	dir, err := os.MkdirTemp(tmpfs, "ringlog-costs-")
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	o.Place = func(n *devcluster.Node) { n.DataDir = filepath.Join(dir, fmt.Sprint(n.ID)) }
}

func startRig(t *testing.T, p *program, shards int, o devcluster.Options) *rig {
	avoidFsyncWaits(t, &o)
	o.Binary, o.Dir, o.BasePort, o.Nodes = p.path, ringlogtest.KeptOnFailure(t), ringlogtest.ClusterPorts(t), nodes
	o.Settings = append(append(o.Settings, patient...), fmt.Sprint("shards=", shards), "ringlog.shard.placement=even", fmt.Sprint("ringlog.network.loops=", lanes))
	o.OnExit = func(_ *devcluster.Node, err error) { t.Error(err) }
	cluster, err := devcluster.New(o)
	must(t, err)
	t.Cleanup(cluster.Kill)
	must(t, cluster.Start(t.Context()))
	r := &rig{t: t, program: p, leader: cluster.Nodes[0]}
	if o.Secure {
		r.auth, err = clientauth.Load(cluster.ClientConfig, nil)
		must(t, err)
	}
	for _, node := range cluster.Nodes {
		r.tracers = append(r.tracers, trace(t, p, node))
	}
	must(t, cluster.AwaitInSync(t.Context()))
	for i := range r.lanes {
		r.lanes[i] = &lane{t: t, partition: int32(i), conn: r.dial()}
	}
	r.createTopic()
	must(t, cluster.AwaitInSync(t.Context()))
	for _, l := range r.lanes {
		must(t, devcluster.Await(t.Context(), "the first produce", func(context.Context) error { return l.tryProduce(1, record.CodecNone) }))
	}
	return r
}

func (r *rig) dial() net.Conn {
	conn, err := r.auth.Kafka(new(net.Dialer).DialContext)(r.t.Context(), "tcp", r.leader.Kafka)
	must(r.t, err)
	r.t.Cleanup(func() { conn.Close() })
	return conn
}

func (r *rig) createTopic() {
	wanted := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: -1, ReplicationFactor: -1}
	for partition := range int32(lanes) {
		wanted.ReplicaAssignment = append(wanted.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: partition, Replicas: []int32{1, 2, 3}})
	}
	request := &kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: timeoutMillis, Topics: []kmsg.CreateTopicsRequestTopic{wanted}}
	must(r.t, devcluster.Await(r.t.Context(), "the topic", func(context.Context) error {
		if code := exchange[*kmsg.CreateTopicsResponse](r.lanes[0], request).Topics[0].ErrorCode; code != kerr.TopicAlreadyExists.Code {
			return kerr.ErrorForCode(code)
		}
		return nil
	}))
}

func (r *rig) each(f func(*tracer)) {
	for _, tr := range r.tracers {
		f(tr)
	}
}

const timeoutMillis = int32(devcluster.Timeout / time.Millisecond)

// lane is a client of one partition.
type lane struct {
	t              *testing.T
	partition      int32
	conn           net.Conn
	last           int64 // offset of the latest batch
	session, epoch int32
	group          string
}

func exchange[R kmsg.Response](l *lane, request kmsg.Request) R {
	must(l.t, l.conn.SetDeadline(time.Now().Add(devcluster.Timeout)))
	response, err := ringlogtest.Exchange[R](l.conn, request)
	must(l.t, err)
	return response
}

func (l *lane) tryProduce(bytes int, codec record.Codec) error {
	var b record.Builder
	b.Reset(record.BuilderOptions{Codec: codec})
	b.Append(time.Now().UnixMilli(), nil, make([]byte, bytes))
	batch, err := b.Build()
	must(l.t, err)
	part := exchange[*kmsg.ProduceResponse](l, &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: timeoutMillis, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: l.partition, Records: batch}}},
	}}).Topics[0].Partitions[0]
	l.last = part.BaseOffset
	return kerr.ErrorForCode(part.ErrorCode)
}

// producing returns a request for one batch with acks=all.
func producing(bytes int, codec record.Codec) func(*lane) {
	return func(l *lane) { must(l.t, l.tryProduce(bytes, codec)) }
}

// fetch reads the latest batch in a fetch session.
func (l *lane) fetch() {
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = l.partition, l.last, 1<<20
	request := kmsg.NewPtrFetchRequest()
	request.Version, request.MinBytes, request.MaxWaitMillis, request.SessionID, request.SessionEpoch = 12, 1, timeoutMillis, l.session, l.epoch
	request.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	response := exchange[*kmsg.FetchResponse](l, request)
	if response.SessionID == 0 || len(response.Topics) == 0 || len(response.Topics[0].Partitions[0].RecordBatches) == 0 {
		l.t.Fatalf("fetch returned no session or no records: %+v", response)
	}
	l.session, l.epoch = response.SessionID, l.epoch+1
}

func (l *lane) metadata() { exchange[*kmsg.MetadataResponse](l, kmsg.NewPtrMetadataRequest()) }
