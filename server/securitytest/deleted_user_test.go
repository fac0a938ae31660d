package securitytest

import (
	"bufio"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/extension"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

func (f *fixture) deleteUser(user string) {
	check(must(kadm.NewClient(f.admin).AlterUserSCRAMs(f.ctx, []kadm.DeleteSCRAM{{User: user, Mechanism: kadm.ScramSha256}}, nil)).Error())
}

func expectClosed(t *testing.T, conns map[string]net.Conn) {
	t.Helper()
	deadline := time.Now().Add(devcluster.Timeout)
	for label, conn := range conns {
		check(conn.SetReadDeadline(deadline))
		if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s: the connection is still open", label)
		}
		_ = conn.Close()
	}
}

// getAsAlice returns the connection once the response has begun.
func (f *fixture) getAsAlice(address net.Addr, path string) net.Conn {
	conn := must(tls.Dial("tcp", address.String(), f.tls()))
	request := must(http.NewRequest(http.MethodGet, "https://"+address.String()+path, nil))
	request.SetBasicAuth("alice", password)
	check(request.Write(conn))
	if response := must(http.ReadResponse(bufio.NewReader(conn), request)); response.StatusCode != http.StatusOK {
		f.Fatalf("%s: %s", path, response.Status)
	}
	return conn
}

func TestDeletedUserIsDisconnectedOnEveryFrontend(t *testing.T) {
	t.Parallel()
	f := startWith(t, []extension.Frontend{plugged}, "http-addr=127.0.0.1:0")
	f.grant(rights{topic: meta.OpAll})
	fetching := must(f.dial(f.sasl, f.as("alice")))
	must(fetching.Write(kmsg.NewRequestFormatter().AppendRequest(nil, &kmsg.FetchRequest{Version: 4, ReplicaID: -1, MaxWaitMillis: fiveMinutes, MinBytes: 1 << 20, MaxBytes: 1 << 20,
		Topics: []kmsg.FetchRequestTopic{{Topic: name, Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 1 << 20}}}}}, 1)))
	subscribed := must(f.as("alice").Native(new(net.Dialer).DialContext)(f.ctx, "tcp", f.server.NativeAddr()))
	subscription := &wire.Subscribe{Credit: 1 << 30, Positions: []wire.Position{{Partition: wire.Partition{Topic: f.topicID}}}}
	must(subscribed.Write(append(nativeHello(""), nativeFrame(wire.KindSubscribe, subscription)...)))
	conns := map[string]net.Conn{
		"idle": must(f.dial(f.sasl, f.as("alice"))), "long fetch": fetching, "native subscription": subscribed,
		"HTTP keep-alive": f.getAsAlice(f.server.FrontendAddr("HTTP"), "/v1/topics"),
		"HTTP tail":       f.getAsAlice(f.server.FrontendAddr("HTTP"), "/v1/topics/"+name+"/partitions/0/tail"),
		"custom frontend": f.getAsAlice(f.server.FrontendAddr(plugged.Name), "/?op=produce&count=1&topic="+name),
	}
	other := must(f.dial(f.sasl, f.as("admin")))
	f.deleteUser("alice")
	f.addUser("alice")
	expectClosed(t, conns)
	responseText(other, new(kmsg.MetadataRequest))
	responseText(must(f.dial(f.sasl, f.as("alice"))), new(kmsg.MetadataRequest))
}

func TestDeletedUserIsDisconnectedOnEveryBroker(t *testing.T) {
	t.Parallel()
	c := startSecureCluster(t)
	conns := map[string]net.Conn{}
	for _, node := range c.Nodes {
		conns[node.Kafka] = must(c.dial(node.Kafka, c.asAlice))
	}
	c.deleteUser("alice")
	expectClosed(t, conns)
}

func TestDeletedUserIsDisconnectedFromADedicatedController(t *testing.T) {
	t.Parallel()
	f := startRoles(t, "bitnami")
	f.admin = f.client(f.sasl, f.byPassword("admin"))
	f.addUser("bob")
	conn := must(f.dial(f.peer, f.byPassword("bob")))
	f.deleteUser("bob")
	expectClosed(t, map[string]net.Conn{"peer port": conn})
}
