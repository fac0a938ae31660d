package releasetest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/clusterstatus"
	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// clusterFixture is the data of three brokers and their remote store. From firstWithQueues on each has two disks, and
// there are a dedicated controller, a queue, a mirror and the mirror's source. From firstAtLevel6 on there are dead jobs.
type clusterFixture struct {
	name string
	// basePort is fixed, because the metadata records the nodes' addresses and a node dials them. No other test
	// draws ports from these ranges.
	basePort int
	// transactionTimeout is that of the open transaction. Its outcome must not depend on whether it has passed.
	transactionTimeout time.Duration
	end                func(*devcluster.Cluster) error
}

var clusterFixtures = []clusterFixture{
	{"cluster-stopped", 9700, 24 * 24 * time.Hour, (*devcluster.Cluster).Stop},
	{"cluster-killed", 9800, 2 * time.Minute, func(c *devcluster.Cluster) error { c.Kill(); return nil }},
}

// storedCluster runs on a fixture's ports. Its first listener is open to a super user, and its second needs SASL.
type storedCluster struct {
	*devcluster.Cluster
	operator
	dir, sasl string
	admin     *kadm.Client
	extended  bool
	keepsDead bool
	source    installation
}

// portRanges has a *sync.Mutex for each base port.
var portRanges sync.Map

// reserve waits until other tests have left the port range. Only the wait for other processes has a timeout.
func (f clusterFixture) reserve(t *testing.T) {
	stored, _ := portRanges.LoadOrStore(f.basePort, new(sync.Mutex))
	ports := stored.(*sync.Mutex)
	ports.Lock()
	t.Cleanup(ports.Unlock)
	for deadline := time.Now().Add(5 * devcluster.Timeout); ; <-time.After(100 * time.Millisecond) {
		listener, err := net.Listen("tcp", f.address(devcluster.Ports-1))
		if err == nil {
			t.Cleanup(func() { listener.Close() })
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

func (f clusterFixture) address(offset int) string {
	return fmt.Sprint("127.0.0.1:", f.basePort+offset)
}

func (f clusterFixture) archive(release string) string { return baseline(release, f.name+".tar.gz") }
func (f clusterFixture) listing(release string) string { return baseline(release, f.name+".txt") }

// options describe the nodes of a release's fixture, in a new directory.
func (f clusterFixture) options(t *testing.T, release, binary string) devcluster.Options {
	dir := ringlogtest.KeptOnFailure(t)
	options := devcluster.Options{
		Binary: binary, Dir: dir, Nodes: 3, BasePort: f.basePort, OnExit: func(_ *devcluster.Node, err error) { t.Error(err) },
		Settings: slices.Concat(timeless, tiering(filepath.Join(dir, "remote")), []string{
			"transaction.state.log.num.partitions=2", "transaction.max.timeout.ms=2147483647", "super.users=User:ANONYMOUS;User:viewer",
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"listener.security.protocol.map=NATIVE:PLAINTEXT,PEER:PLAINTEXT,ADMIN:PLAINTEXT"}),
	}
	if since(firstWithQueues, release) {
		options.Controllers, options.Place = 1, func(n *devcluster.Node) {
			if n.ID < devcluster.FirstControllerID {
				n.DataDir = twoDisks(n.DataDir)
			}
		}
	}
	return options
}

// layOut fails if another program listens on one of the nodes' ports.
func (f clusterFixture) layOut(t *testing.T, release string) storedCluster {
	options := f.options(t, release, binaryUnderTest(t))
	options.Settings = append(options.Settings, "sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512")
	cluster, err := devcluster.New(options)
	must(t, err)
	t.Cleanup(cluster.Kill)
	for _, n := range cluster.Nodes {
		n.Argv = append(n.Argv, "--kafka-addr", "PLAINTEXT://"+n.Kafka+",SASL_PLAINTEXT://"+f.sasl(n.ID))
	}
	return f.attach(t, release, cluster, options.Dir)
}

func (f clusterFixture) sasl(id int32) string { return f.address(4*devcluster.NodesMax + int(id)) }

// attach adds the clients and the mirror's source to a cluster that has the fixture's options.
func (f clusterFixture) attach(t *testing.T, release string, cluster *devcluster.Cluster, dir string) storedCluster {
	binary, extended := binaryUnderTest(t), since(firstWithQueues, release)
	c := storedCluster{Cluster: cluster, operator: operate(t, binary, cluster.Nodes[0]), dir: dir, sasl: f.sasl(1), extended: extended}
	c.keepsDead = since(firstAtLevel6, release)
	if extended {
		c.source = installAt(t, binary, filepath.Join(dir, "source"))
		c.source.Address, c.source.brokers = f.address(devcluster.Ports-2), f.address(devcluster.Ports-2) // the mirror records it
	}
	c.admin = kadm.NewClient(c.connect())
	return c
}

// unpack lays out a cluster on the data of a release.
func (f clusterFixture) unpack(t *testing.T, release string) storedCluster {
	c := f.layOut(t, release)
	extract(t, f.archive(release), c.dir)
	return c
}

func tiering(dir string) []string {
	return []string{"ringlog.remote.url=file://" + dir, "remote.log.manager.task.interval.ms=200", "log.retention.check.interval.ms=200"}
}

const createArchive = "topic create archive --replication-factor 3 -c remote.storage.enable=true -c segment.ms=100 -c local.retention.ms=100"

// awaitRemoteOnly waits until the leader of the tiered topic has uploaded and deleted all records below the offset.
func awaitRemoteOnly(t *testing.T, admin *kadm.Client, offset int64) {
	t.Helper()
	await(t, "the upload", func(ctx context.Context) error {
		listed, err := admin.ListLocalLogStartOffsets(ctx, "archive")
		if start, _ := listed.Lookup("archive", 0); err == nil && start.Offset < offset {
			return fmt.Errorf("the local log starts at %d, want %d", start.Offset, offset)
		}
		return err
	})
}

func (c storedCluster) start() {
	must(c.t, c.Start(c.t.Context()))
	must(c.t, c.AwaitInSync(c.t.Context()))
}

// beginTransaction writes one record to the ledger, whose value is the transactional id.
func (c storedCluster) beginTransaction(id string, timeout time.Duration) *kgo.Client {
	client := c.connect(kgo.TransactionalID(id), kgo.TransactionTimeout(timeout))
	must(c.t, client.BeginTransaction())
	must(c.t, client.ProduceSync(c.t.Context(), &kgo.Record{Topic: "ledger", Value: []byte(id)}).FirstErr())
	return client
}

func (c storedCluster) populate(transactionTimeout time.Duration) {
	c.client("", "topic create orders -p 3 --replication-factor 3 -c min.insync.replicas=2")
	c.client("", "topic create ledger --replication-factor 3")
	c.client("", createArchive)
	for partition := range 3 {
		c.client("a:1\nb:2\nc:3\n", fmt.Sprint("produce orders -k : -H h=v -p ", partition))
		c.client(fmt.Sprintln("segment", partition), "produce archive")
		awaitRemoteOnly(c.t, c.admin, int64(partition)+1)
	}
	c.client("", "group reset billing --topic orders --to 2 --execute")
	c.client("alice-secret", "user create alice --password-stdin")
	c.client("bob-secret", "user create bob --password-stdin --mechanism SCRAM-SHA-512")
	c.client("", "acl create --allow-principal alice --allow-principal bob --operation read --topic ord --resource-pattern-type prefixed")
	c.client("", "acl create --deny-principal bob --operation all --topic orders")
	c.client("", "quota set --user alice consumer_byte_rate=10MB")
	c.client("", "quota set --default client-id producer_byte_rate=20MB")
	must(c.t, c.beginTransaction("committed", time.Minute).EndTransaction(c.t.Context(), kgo.TryCommit))
	must(c.t, c.beginTransaction("aborted", time.Minute).EndTransaction(c.t.Context(), kgo.TryAbort))
	c.awaitOutput("consume ledger --isolation read_committed --until end", true, "committed")
	c.beginTransaction("open", transactionTimeout)
	c.client("plain\n", "produce ledger")
	must(c.t, c.AwaitInSync(c.t.Context()))
}

// contents lists the records, offsets, topics, users, ACLs and quotas that populate wrote.
func (c storedCluster) contents() (lines []string) {
	topics := []string{"orders", "archive", "ledger"}
	if c.extended {
		topics = slices.Concat(topics, queueTopics, []string{"remote"})
		lines = append(c.queueSettings(), c.describe("group describe readers")...)
	}
	if c.keepsDead {
		lines = append(lines, c.deadJobs()...)
	}
	lines = slices.Concat(lines, c.records(topics...), c.fields("user list", "acl list", "quota list"))
	return slices.Concat(lines, c.describe("group describe billing"), c.describeTopics("orders", "archive"))
}

func (c storedCluster) check(listing string) {
	expectContents(c.t, listing, c.contents())
	secured := operator{t: c.t, binary: c.binary, brokers: c.sasl}
	const read = "consume orders -p 0 --until end -X "
	secured.awaitOutput(read+"user=alice -X pass=alice-secret -X sasl.mechanism=SCRAM-SHA-256", true, "1\n2\n3\n")
	secured.awaitOutput(read+"user=alice -X pass=wrong -X sasl.mechanism=SCRAM-SHA-256", false, "uthentication")
	secured.awaitOutput(read+"user=bob -X pass=bob-secret -X sasl.mechanism=SCRAM-SHA-512", false, "uthoriz")
}

// abortOpenTransaction fences its producer, unless the timeout came first. Only a coordinator that has recovered the
// transaction's partitions lets consumers read past it.
func (c storedCluster) abortOpenTransaction() {
	request := kmsg.NewPtrInitProducerIDRequest()
	request.TransactionalID, request.TransactionTimeoutMillis = new("open"), 60_000
	client := c.connect()
	await(c.t, "a new producer", func(ctx context.Context) error {
		response, err := request.RequestWith(ctx, client)
		if err == nil && response.ErrorCode != 0 {
			return errors.New(fmt.Sprint("error code ", response.ErrorCode))
		}
		return err
	})
}

func (c storedCluster) expectCommitted(want ...string) {
	c.t.Helper()
	const read = "consume ledger --isolation read_committed --until end"
	if got := strings.Fields(c.awaitOutput(read, true, want[len(want)-1])); !slices.Equal(got, want) {
		c.t.Errorf("committed records: %q, want %q", got, want)
	}
}

// names lists the routes and metrics of all nodes.
func (c storedCluster) names(needed func(path string) bool) (names []string) {
	for _, node := range c.Nodes {
		o := operate(c.t, c.binary, node)
		if c.extended {
			o.admin = "viewer:secret@" + o.admin
		}
		names = slices.Concat(names, o.routes(needed), o.metrics(needed))
	}
	for _, node := range c.Controllers {
		o := operate(c.t, c.binary, node)
		for _, name := range append(o.routes(needed), o.metrics(needed)...) {
			if !strings.HasPrefix(name, "label ") {
				names = append(names, "controller "+name)
			}
		}
	}
	return names
}

func TestReleasedClusterOpensAndFinalizes(t *testing.T) {
	t.Parallel()
	for _, f := range clusterFixtures {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			f.reserve(t) // the releases share the ports
			for _, release := range slices.DeleteFunc(slices.Clone(guarded()), func(release string) bool { return !since(firstClustered, release) }) {
				t.Run(release, func(t *testing.T) {
					if release != previous && !exercised(release, f.name == "cluster-killed") {
						testenv.SoakOnly(t) // the release's other cluster has the same contents
					}
					if *record != "" {
						f.record(t)
					}
					f.open(t, release)
				})
			}
		})
	}
}

func (f clusterFixture) record(t *testing.T) {
	c := f.layOut(t, *record)
	c.source.Restart()
	c.start()
	c.populateQueue()
	c.populateDeadJobs()
	c.populateMirror(c.source.operator)
	c.populate(f.transactionTimeout)
	writeBaseline(t, f.listing(*record), append(c.contents(), c.recordBackOff()...))
	c.awaitOutput("consume ledger --until 4", true, "committed") // up to the open transaction
	c.expectRoles(c.expectLevel(levels[*record], false))
	must(t, f.end(c.Cluster))
	c.source.Stop()
	pack(t, f.archive(*record), c.dir, "node-1", "node-2", "node-3", "node-101", "remote", "source")
}

// expectRoles checks that the dedicated controller is the only voter, and that each broker has replicas on both disks.
func (c storedCluster) expectRoles(status clusterstatus.Status) {
	if status.Controller != devcluster.FirstControllerID || len(status.Brokers) != 3 ||
		slices.ContainsFunc(status.Brokers, func(b *clusterstatus.Broker) bool { return b.Quorum != "observer" }) {
		c.t.Errorf("the roles changed: %+v", status)
	}
	c.expectDisksInUse(6)
}

func (f clusterFixture) open(t *testing.T, release string) {
	c, listing := f.unpack(t, release), f.listing(release)
	c.start() // without the mirror's source, so that nothing can be copied again
	c.check(listing)
	c.abortOpenTransaction()
	c.expectCommitted("committed", "plain")
	if c.extended {
		c.source.Restart()
		c.awaitMirror(3)
		c.client("secret", "user create viewer --password-stdin") // with ACLs the console needs a login
	}
	if f.name == clusterFixtures[0].name {
		expectNames(t, clusterSurfaceBaseline, []string{release}, c.names)
	}
	if *record != "" {
		return
	}
	c.expectLevel(openedLevel(release), openedLevel(release) < levelMax)
	if !exercised(release, f.name == "cluster-killed") {
		return
	}
	c.finalize()
	must(t, f.end(c.Cluster))
	c.start()
	status := c.expectLevel(levelMax, false)
	c.check(listing)
	if c.extended {
		c.expectRoles(status)
		c.awaitListedLetters()
		c.resumeQueue(listing)
		c.resumeMirror(c.source.operator)
	}
	if c.keepsDead {
		c.redriveDeadJobs()
	}

	must(t, c.beginTransaction("open", time.Minute).EndTransaction(t.Context(), kgo.TryCommit))
	c.expectCommitted("committed", "plain", "open")
	c.client("appended\n", "produce archive")
	awaitRemoteOnly(t, c.admin, 4)
	c.awaitOutput("consume archive --until end", true, "segment 0\nsegment 1\nsegment 2\nappended\n")
	c.run("", "tier verify archive --admin "+c.Nodes[0].Admin)
	must(t, c.Stop())
	for _, node := range c.Nodes {
		c.run("", "dump --verify --records --data-dir "+node.DataDir)
	}
}
