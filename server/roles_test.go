package server

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"ringlog/meta"
	"ringlog/raftctl"
)

// describeRole loads settings that are separated by spaces, and describes the ports and the warnings.
func describeRole(t *testing.T, settings string) string {
	config, err := Sources{Overrides: strings.Fields(settings)}.Load()
	if err != nil {
		return "error: " + err.Error()
	}
	r, err := config.resolve()
	if err != nil {
		t.Fatal(err)
	}
	p := r.peering
	return fmt.Sprintf("%s listens at %s as %s for %d client listeners in %s; warnings %v",
		r.value(rolesSetting), p.listen, p.advertise(p.listen), len(r.clientEndpoints()), r.DataDir, r.warnings(t.Context()))
}

func TestSettingsOfSeparateRoles(t *testing.T) {
	t.Chdir(t.TempDir())
	const (
		voters     = " controller.listener.names=CONTROLLER controller.quorum.voters=1@c1:9090,2@c2:9090,3@c3:9090 "
		controller = "node.id=2 process.roles=controller listeners=CONTROLLER://:9090" + voters
		broker     = "node.id=4 process.roles=broker listeners=OUT://:9092,IN://:9094 advertised.listeners=OUT://localhost:29092,IN://b4:9094 inter.broker.listener.name=IN" + voters
		plain      = "listener.security.protocol.map=CONTROLLER:PLAINTEXT,IN:PLAINTEXT,OUT:PLAINTEXT "
		sasl       = "listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT"
		logins     = " sasl.enabled.mechanisms=PLAIN listener.name.controller.plain.sasl.jaas.config=x listener.name.client.plain.sasl.jaas.config=x"
		shared     = controller + "listeners=CONTROLLER://:9090,OUT://:9092 listener.security.protocol.map=CONTROLLER:PLAINTEXT,OUT:"
		remote     = " admin-addr=:9644 admin-allow-remote=true admin-strict=true"
		unnamed    = "node.id=2 process.roles=controller peers=1@c1:9090,2@c2:9090 listeners="
		sample     = " controller.listener.names=CONTROLLER controller.quorum.bootstrap.servers=localhost:9093"
	)
	for settings, want := range map[string]string{
		controller: "controller listens at :9090 as c2:9090 for 0 client listeners in ./data; warnings []",
		controller + "inter.broker.listener.name=IN metadata.log.dir=/meta logs.dir=/logs": "in /meta; warnings []",
		controller + "logs.dir=/data":                                      "set log.dirs",
		controller + "native-addr=127.0.0.1:9192":                          "does not open NATIVE://127.0.0.1:9192",
		controller + "num.partitions=6 min.insync.replicas=2":              "warnings []",
		broker + plain + "auto.leader.rebalance.enable=false":              "set it on the controllers",
		controller + "log.retention.hours=3":                               "set it on the brokers",
		controller + sasl + logins:                                         "add PEER:SSL",
		controller + sasl + ",PEER:PLAINTEXT" + logins:                     "as c2:9090",
		controller + "listener.name.controller.ssl.keystore.location=/key": "would have no effect",
		controller + "process.roles=broker,controller":                     "needs process.roles=controller",
		broker + plain:                         "broker listens at :9090 as b4:9090 for 2 client listeners",
		broker + plain + "peer-addr=:9099":     "listens at :9099 as localhost:9099",
		broker + plain + "native-addr=b4:9090": "listens at :0 as b4:0",

		unnamed + "SASL_SSL://:9092":                                       "full access without authentication",
		unnamed + "SSL://:9092":                                            "full access without authentication",
		unnamed + "PLAINTEXT://:9092":                                      "controller listens at c2:9090",
		shared + "SASL_SSL":                                                "admin port needs no login",
		shared + "SASL_SSL" + remote:                                       "admin port would need no login",
		shared + "SSL ssl.client.auth=required" + remote:                   "admin port would need no login",
		shared + "SSL listener.name.out.ssl.client.auth=required" + remote: "admin port would need no login",
		shared + "SSL" + remote:                                            "as c2:9090",
		shared + "SASL_SSL,ADMIN:SASL_PLAINTEXT sasl.enabled.mechanisms=SCRAM-SHA-256" + remote: "as c2:9090",

		"node.id=1 process.roles=controller listeners=CONTROLLER://:9093" + sample:     "controller listens at :9093 as localhost:9093",
		"node.id=2 process.roles=broker listeners=PLAINTEXT://localhost:9092" + sample: "broker listens at 127.0.0.1:9093",
		"node.id=1 process.roles=controller peers=1@c1:9093":                           "controller listens at c1:9093",
	} {
		if got := describeRole(t, settings); !strings.Contains(got, want) {
			t.Errorf("%s:\n got %s\nwant %s", settings, got, want)
		}
	}
}

func TestBrokerKeepsTheLoopbackPeerAddressOfAnOlderRelease(t *testing.T) {
	for _, c := range []struct{ recorded, protocol, want string }{
		{"127.0.0.1:9093", "PLAINTEXT", "listens at 127.0.0.1:9093 as 127.0.0.1:9093"},
		{"127.0.0.1:9093", "SASL_PLAINTEXT", "listens at 127.0.0.1:9093 as 127.0.0.1:9093"},
		{"localhost:9093", "PLAINTEXT", "listens at :9093 as localhost:9093"},
	} {
		dir := t.TempDir()
		image, _, _, _ := meta.Apply(meta.NewImage(), 1, meta.FormatCluster{ClusterID: "c"})
		image, _, _, _ = meta.Apply(image, 2, meta.JoinCluster{ID: 1, PeerAddress: "127.0.0.1:0"})
		image, _, _, _ = meta.Apply(image, 3, meta.JoinCluster{ID: 4, PeerAddress: c.recorded})
		store, err := raftctl.Open(t.Context(), dir, raftctl.Options{NodeID: 4, ClusterID: "c", Join: &raftctl.Snapshot{ClusterID: "c", Term: 1, Image: meta.AppendImage(nil, image)}})
		mustSucceed(t, err)
		mustSucceed(t, store.Close())
		settings := fmt.Sprintf("node.id=4 process.roles=broker peers=1@192.0.2.1:9093 listeners=%s://:9092 advertised.listeners=%[1]s://localhost:9092 log.dirs=%s", c.protocol, dir)
		if got := describeRole(t, settings); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestControllerFindsItsEntry(t *testing.T) {
	for text, want := range map[string]string{
		"pod-0.headless.svc:9093,pod-1.headless.svc:9093": "pod-1.headless.svc",
		"localhost:9094,127.0.0.1:9093":                   "127.0.0.1",
		"pod-10.headless.svc:9093,pod-1.other:9094":       "pod-1",
	} {
		peers, _ := parsePeers(text)
		if got := controllerHost(peers, 9093, "pod-1"); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

const needsReservedPorts = "this system cannot reserve a port without listening on it; the test runs on Linux"

func TestDerivedPeerPort(t *testing.T) {
	open := func(preferred uint16, seed, recorded string) (net.Listener, uint16) {
		image, _, _, _ := meta.Apply(meta.NewImage(), 1, meta.FormatCluster{ClusterID: "c"})
		image, _, _, _ = meta.Apply(image, 2, meta.JoinCluster{ID: 4, PeerAddress: recorded})
		p := &peering{listenerConfig: listenerConfig{listen: address{"127.0.0.1", preferred}}, seeds: []string{seed}, anyPort: true}
		listener, err := p.open(t.Context(), image, 4)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { listener.Close() })
		return listener, p.listen.port
	}
	const remote = "192.0.2.1:9093" // never contacted
	taken, port := open(0, remote, "")
	if _, got := open(port, remote, ""); got == port {
		t.Errorf("port %d is open twice", port)
	}
	taken.Close()

	reserved := &resolved{listeners: []*listenerConfig{{listen: address{host: "127.0.0.1"}}}}
	defer reserved.reservePorts()() // no other process is given the port meanwhile
	if port = reserved.listeners[0].listen.port; port == 0 {
		t.Skip(needsReservedPorts)
	}
	for _, c := range []struct {
		seed, recorded string
		want           bool
	}{{remote, "", true}, {"localhost:9093", "", false}, {"localhost:9093", address{"b4", port}.String(), true}} {
		listener, got := open(port, c.seed, c.recorded)
		if listener.Close(); (got == port) != c.want {
			t.Errorf("%+v: got port %d, the preferred one is %d", c, got, port)
		}
	}
}
