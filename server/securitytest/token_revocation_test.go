package securitytest

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/fsinfo"
	"ringlog/internal/drill/devcluster"
	"ringlog/internal/testkit/ringlogtest"
	"ringlog/internal/testkit/testenv"
	"ringlog/server"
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

func TestDelegationTokensOfRestoredBroker(t *testing.T) {
	t.Parallel()
	f := start(t, enableTokens, "ringlog.journal.bytes=4MiB")
	restart := func(event string, want error, change func()) {
		f.admin = f.client(f.sasl, f.as("admin"))
		token := f.newToken()
		check(f.server.Shutdown(f.ctx))
		change()
		f.server = must(server.Start(f.ctx, f.config))
		if _, err := f.dial(f.sasl, withToken(f.as(""), token)); !errors.Is(err, want) {
			t.Errorf("login after a %s: %v, want %v", event, err, want)
		}
	}
	restart("restore", kerr.SaslAuthenticationFailed, func() { replaceWithCopy(t, f.path("data")) })
	restart("restore that moves the metadata", kerr.SaslAuthenticationFailed, func() {
		replaceWithCopy(t, f.path("data"))
		f.config.MetadataDir = f.path("metadata")
	})
	must(os.Stat(f.path("metadata/metadata.db")))
	restart("restart", nil, func() {})
}

func TestDelegationTokensOfRestoredCluster(t *testing.T) {
	t.Parallel()
	c := startSecureCluster(t, enableTokens)
	c.expectRevocationByRestore(t, c.Nodes)
}

func TestDelegationTokensOfRestoredController(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	c := startWithControllers(t, 1, enableTokens)
	c.expectRevocationByRestore(t, c.Controllers)
}

// expectRevocationByRestore restores one voter of the running cluster, and then all voters of the stopped one.
func (c secureCluster) expectRevocationByRestore(t *testing.T, voters []*devcluster.Node) {
	login := withToken(c.asAlice, c.newToken())
	check(voters[0].Stop())
	replaceWithCopy(t, voters[0].DataDir)
	check(voters[0].Start(c.ctx))
	if _, err := c.dial(c.Nodes[0].Kafka, login); err != nil {
		t.Errorf("login after one node was restored: %v", err)
	}
	c.Kill()
	for _, node := range voters {
		replaceWithCopy(t, node.DataDir)
	}
	check(c.Start(c.ctx))
	for _, node := range c.Nodes {
		if _, err := c.dial(node.Kafka, login); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("login at node %d after all voters were restored: %v", node.ID, err)
		}
	}
	for _, node := range voters {
		if strings.Contains(node.LogTail(1000), "all delegation tokens revoked") {
			return
		}
	}
	t.Error("the revocation is not logged")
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
