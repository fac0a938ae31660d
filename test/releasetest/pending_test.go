package releasetest

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/auth/jaas"
	"ringlog/test/kit/kerberostest"
	"ringlog/test/kit/ringlogtest"
)

// pendingCluster is a fixture that was stopped in the middle of a recovery. Nodes 1 and 2 were restored, and lack a
// setting that nodes 3 and 4 have. Node 3 waits for the operator. Node 4 has been told to discard its side and to rejoin.
// Every node has two disks and accepts Kerberos logins.
type pendingCluster struct {
	*devcluster.Cluster
	operator
	dir, sasl string
}

const (
	pendingArchive = "cluster-pending.tar.gz"
	lostRetention  = "987654321000"
)

// pendingFiles are in the fixture of firstAtLevel3. Later releases must accept those that they no longer use.
var pendingFiles = []string{"node-1/a/kerberos.replay", "node-1/a/kerberos.replay.state", "node-1/a/ringlog.seal", "node-1/a/metadata.reports",
	"node-3/a/metadata.conflict", "node-4/a/metadata.discard-*", "node-4/a/rejoin"}

func layOutPending(t *testing.T, ports clusterFixture) pendingCluster {
	dir, binary := ringlogtest.KeptOnFailure(t), binaryUnderTest(t)
	login := fmt.Sprintf("listener.name.sasl_plaintext.gssapi.sasl.jaas.config=%s required useKeyTab=true keyTab=%q principal=%q;",
		jaas.KerberosModule, kerberostest.WriteFile(t, kerberostest.Keytab(t, 1)), kerberostest.Service+"@"+kerberostest.Realm)
	cluster, err := devcluster.New(devcluster.Options{Binary: binary, Dir: dir, Nodes: 4, BasePort: ports.basePort,
		Place: func(n *devcluster.Node) { n.DataDir = twoDisks(n.DataDir) },
		Settings: slices.Concat(timeless, []string{"sasl.enabled.mechanisms=GSSAPI", login, "sasl.kerberos.principal.to.local.rules=RULE:[1:$1]",
			"listener.security.protocol.map=NATIVE:PLAINTEXT,PEER:PLAINTEXT,ADMIN:PLAINTEXT"})})
	must(t, err)
	t.Cleanup(cluster.Kill)
	sasl := func(id int32) string { return ports.address(4*devcluster.NodesMax + int(id)) }
	for _, n := range cluster.Nodes {
		n.Argv = append(n.Argv, "--kafka-addr", "PLAINTEXT://"+n.Kafka+",SASL_PLAINTEXT://"+sasl(n.ID), "--peers", founders(cluster))
	}
	return pendingCluster{cluster, operate(t, binary, cluster.Nodes[0]), dir, sasl(1)}
}

func (c pendingCluster) first(nodes int) *devcluster.Cluster {
	return &devcluster.Cluster{Nodes: c.Nodes[:nodes]}
}

// logIn uses Kerberos without mutual authentication.
func (c pendingCluster) logIn(context.Context) error {
	conn, err := net.Dial("tcp", c.sasl)
	if err != nil {
		return err
	}
	defer conn.Close()
	must(c.t, conn.SetDeadline(time.Now().Add(devcluster.Timeout)))
	if _, err := ringlogtest.Exchange[kmsg.Response](conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "GSSAPI"}); err != nil {
		return err
	}
	for _, message := range kerberostest.NewLogin(c.t, "alice@"+kerberostest.Realm).Messages(c.t) {
		response, err := ringlogtest.Exchange[*kmsg.SASLAuthenticateResponse](conn, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: message})
		if err != nil {
			return err
		}
		if response.ErrorCode != 0 {
			return kerr.ErrorForCode(response.ErrorCode)
		}
	}
	return nil
}

func (c pendingCluster) awaitConflictOf(n *devcluster.Node) {
	must(c.t, n.Launch())
	c.awaitOutput("cluster status --json", false, `"metadata-conflict"`)
	c.awaitOutput("cluster status --json", false, strings.Split(n.DataDir, ",")[0])
	awaitCommand(c.t, "the node's side of the conflict", func() error {
		if shown, err := attempt(c.t, "", c.binary, "cluster", "metadata", "show", "--data-dir", n.DataDir); !strings.Contains(shown, lostRetention) {
			return fmt.Errorf("got %q, %v", shown, err)
		}
		return nil
	})
}

func (c pendingCluster) record() {
	t, restored := c.t, []string{"node-1", "node-2"}
	must(t, c.first(3).Start(t.Context()))
	must(t, c.Start(t.Context()))
	c.client("", "topic create orders --replication-factor 4")
	c.client("kept\n", "produce orders")
	await(t, "a Kerberos login", c.logIn)
	must(t, c.AwaitInSync(t.Context()))
	c.Kill()
	backup := filepath.Join(t.TempDir(), "backup.tar.gz")
	pack(t, backup, c.dir, restored...)

	must(t, c.Start(t.Context()))
	c.client("", "config set topic orders retention.bytes="+lostRetention)
	for _, n := range c.Nodes[2:] {
		operate(t, c.binary, n).awaitOutput("topic describe orders", true, lostRetention)
	}
	must(t, c.Stop())
	for _, name := range restored {
		must(t, os.RemoveAll(filepath.Join(c.dir, name)))
	}
	extract(t, backup, c.dir)
	must(t, c.first(2).Start(t.Context()))
	for _, n := range c.Nodes[2:] {
		c.awaitConflictOf(n)
	}
	c.Kill()
	c.run("", "cluster metadata discard --yes --data-dir "+c.Nodes[3].DataDir)
	c.run("", "cluster recover --join --data-dir "+c.Nodes[3].DataDir)
	pack(t, baseline(*record, pendingArchive), c.dir, "node-1", "node-2", "node-3", "node-4")
}

func (c pendingCluster) open() {
	t, held, decided := c.t, c.Nodes[2], c.Nodes[3]
	extract(t, baseline(firstAtLevel3, pendingArchive), c.dir)
	for _, pattern := range pendingFiles {
		if found, _ := filepath.Glob(filepath.Join(c.dir, pattern)); len(found) == 0 {
			t.Errorf("the fixture lacks %s", pattern)
		}
	}
	must(t, c.first(2).Start(t.Context()))
	c.awaitOutput("cluster status --json", false, `"metadata-conflict"`) // from the stored reports
	must(t, decided.Start(t.Context()))
	c.awaitConflictOf(held)
	held.Kill()
	c.run("", "cluster metadata discard --yes --data-dir "+held.DataDir)
	must(t, held.Start(t.Context()))
	c.awaitOutput("consume orders --until end", true, "kept\n")
	if *record == "" { // the release stays at its level, and pauses these logins for minutes after a conflict
		c.expectLevel(levelFloor, true)
		await(t, "a Kerberos login", c.logIn)
	}
}

func TestReleasedClusterOpensDuringARecovery(t *testing.T) {
	t.Parallel()
	ports := clusterFixtures[1]
	ports.reserve(t)
	if *record == firstAtLevel3 {
		layOutPending(t, ports).record()
	}
	layOutPending(t, ports).open()
}
