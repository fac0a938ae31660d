package securitytest

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/fsinfo"
	"ringlog/server"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

const needsFileIdentity = "this file system cannot tell a copy from its original; the test runs on Linux with ext4, XFS or tmpfs"

func replaceWithCopy(t *testing.T, dir string) {
	if fsinfo.MediumOf(dir) == "" {
		t.Skip(needsFileIdentity)
	}
	check(os.CopyFS(dir+".copy", os.DirFS(dir)))
	check(os.RemoveAll(dir))
	check(os.Rename(dir+".copy", dir))
}

func (f *fixture) newToken() kadm.DelegationToken {
	return must(kadm.NewClient(f.admin).CreateDelegationToken(f.ctx, kadm.CreateDelegationToken{}))
}

func TestDelegationTokensOfCopiedBroker(t *testing.T) {
	t.Parallel()
	f := start(t, enableTokens)
	restart := func(event string, change func()) {
		f.admin = f.client(f.sasl, f.as("admin"))
		token := f.newToken()
		check(f.server.Shutdown(f.ctx))
		change()
		f.server = must(server.Start(f.ctx, f.config))
		if _, err := f.dial(f.sasl, withToken(f.as(""), token)); err != nil {
			t.Errorf("login after a %s: %v", event, err)
		}
	}
	restart("copy", func() { replaceWithCopy(t, f.path("data")) })
	restart("copy that moves the metadata and fails to start", func() {
		replaceWithCopy(t, f.path("data"))
		f.config.MetadataDir = f.path("metadata")
		taken, config := must(net.Listen("tcp", "127.0.0.1:0")), f.config
		defer taken.Close()
		config.AdminAddr = taken.Addr().String()
		if _, err := server.Start(f.ctx, config); err == nil {
			t.Fatal("started on a port that is in use")
		}
		must(os.Stat(f.path("metadata/metadata.restored")))
	})
	restart("restart", func() {})
}

func TestDelegationTokensOfCopiedCluster(t *testing.T) {
	t.Parallel()
	c := startSecureCluster(t, enableTokens)
	c.expectTokensToSurviveCopies(t, c.Nodes)
}

func TestDelegationTokensOfCopiedController(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	c := startWithControllers(t, 1, enableTokens)
	c.expectTokensToSurviveCopies(t, c.Controllers)
}

// expectTokensToSurviveCopies moves one voter of the running cluster to a copy, and then all nodes of the stopped one.
func (c secureCluster) expectTokensToSurviveCopies(t *testing.T, voters []*devcluster.Node) {
	token := c.newToken()
	check(voters[0].Stop())
	replaceWithCopy(t, voters[0].DataDir)
	check(voters[0].Start(c.ctx))
	c.awaitLogin(c.Nodes[0], token, nil)

	check(c.Stop())
	nodes := slices.Concat(c.Controllers, c.Nodes)
	for _, node := range nodes {
		replaceWithCopy(t, node.DataDir)
	}
	last := nodes[len(nodes)-1]
	for _, node := range nodes[:len(nodes)-1] {
		check(node.Launch())
	}
	if slices.Contains(voters, last) {
		c.awaitLog(nodes[:1], "waiting for the voters to confirm the delegation tokens")
	}
	check(last.Start(c.ctx))
	for _, node := range c.Nodes {
		c.awaitLogin(node, token, nil)
	}
}

func (c secureCluster) awaitLog(nodes []*devcluster.Node, message string) {
	check(devcluster.Await(c.ctx, message, func(context.Context) error {
		if !slices.ContainsFunc(nodes, func(n *devcluster.Node) bool { return strings.Contains(n.LogTail(1000), message) }) {
			return errors.New("not logged")
		}
		return nil
	}))
}

func TestDelegationTokensAfterRollingMoveAndInterruptedRestore(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	c := startSecureCluster(t, enableTokens)
	token := c.newToken()
	for _, node := range c.Nodes {
		check(node.Stop())
		replaceWithCopy(t, node.DataDir)
		check(node.Start(c.ctx))
		must(c.dial(node.Kafka, withToken(c.asAlice, token)))
	}
	c.Kill()
	for _, node := range c.Nodes { // each crashes while it waits for a quorum
		replaceWithCopy(t, node.DataDir)
		before := strings.Count(node.LogTail(10_000), "commit journal")
		check(node.Launch())
		check(devcluster.Await(c.ctx, "the open engine", func(context.Context) error {
			if strings.Count(node.LogTail(10_000), "commit journal") == before {
				return errors.New("not logged")
			}
			return nil
		}))
		node.Kill()
	}
	check((&devcluster.Cluster{Nodes: c.Nodes[:2]}).Start(c.ctx)) // the third may know of a revocation
	if _, err := c.dial(c.Nodes[0].Kafka, withToken(c.asAlice, token)); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("login after an interrupted restore: %v", err)
	}
}

func TestDelegationTokenWaitingFetchNeedsQuorum(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	c := startSecureCluster(t, enableTokens)
	id := must(kadm.NewClient(c.admin).ListTopics(c.ctx, name))[name].Partitions[0].Leader
	conn := must(c.dial(c.Nodes[id-1].Kafka, withToken(c.asAlice, c.newToken())))
	c.Nodes[id%3].Pause()
	c.Nodes[(id+1)%3].Pause()
	fetch := &kmsg.FetchRequest{Version: 4, ReplicaID: -1, MaxWaitMillis: 60_000, MinBytes: 1 << 20, MaxBytes: 1 << 20,
		Topics: []kmsg.FetchRequestTopic{{Topic: name, Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 1 << 20}}}}}
	if response, err := ringlogtest.Exchange[*kmsg.FetchResponse](conn, fetch); !errors.Is(err, io.EOF) {
		t.Errorf("waiting fetch: %+v, %v; want a disconnect", response, err)
	}
}

func TestDelegationTokenSessionsNeedQuorum(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	c := startSecureCluster(t, enableTokens)
	login, id := withToken(c.asAlice, c.newToken()), must(kadm.NewClient(c.admin).BrokerMetadata(c.ctx)).Controller
	controller, survivor, third := c.Nodes[id-1], c.Nodes[id%3], c.Nodes[(id+1)%3]
	frozen, open := must(c.dial(controller.Kafka, login)), must(c.dial(survivor.Kafka, login))
	expectRead := func(wait time.Duration, want error) {
		check(open.SetReadDeadline(time.Now().Add(wait)))
		if _, err := open.Read(make([]byte, 1)); !errors.Is(err, want) {
			t.Fatalf("idle session: %v, want %v", err, want)
		}
	}
	controller.Pause()
	expectRead(12*time.Second, os.ErrDeadlineExceeded)
	third.Kill()
	expectRead(30*time.Second, io.EOF)
	survivor.Kill()
	controller.Resume()
	if _, err := ringlogtest.Exchange[kmsg.Response](frozen, new(kmsg.MetadataRequest)); err == nil {
		t.Error("a broker that was frozen serves a token session")
	}
}

func TestDelegationTokensOfRestoredStaleAndEmptyVoters(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	c := startSecureCluster(t, enableTokens)
	token, backup := c.newToken(), t.TempDir()
	restored, empty := c.Nodes[0], c.Nodes[1]
	c.awaitLogin(c.Nodes[2], token, nil)
	c.Kill()
	check(os.CopyFS(backup, os.DirFS(restored.DataDir)))
	check(empty.Launch())
	check(restored.Start(c.ctx))
	c.awaitLogin(empty, token, nil)
	expire := &kmsg.ExpireDelegationTokenRequest{Version: 1, HMAC: token.HMAC, ExpiryPeriodMillis: -1}
	check(kerr.ErrorForCode(must(ringlogtest.Exchange[*kmsg.ExpireDelegationTokenResponse](must(c.dial(restored.Kafka, c.asAdmin)), expire)).ErrorCode))
	c.Kill()
	check(errors.Join(os.RemoveAll(empty.DataDir), os.RemoveAll(restored.DataDir), os.CopyFS(restored.DataDir, os.DirFS(backup))))
	replaceWithCopy(t, restored.DataDir)
	check(errors.Join(restored.Launch(), c.Nodes[2].Launch(), empty.Start(c.ctx)))
	if _, err := c.dial(empty.Kafka, withToken(c.asAlice, token)); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("login with a revoked token: %v", err)
	}
}
