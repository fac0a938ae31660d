package charttest

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ringlog/test/kit/kubenode"
)

// deployment describes a file in the chart's ci directory.
type deployment struct {
	profile   string
	tls, sasl bool
	address   func(n namespace, broker int) string // of the listener that the client uses
}

func domainAddress(_ namespace, broker int) string {
	return fmt.Sprintf("ringlog-%d.kafka.test:9094", broker)
}

func nodePortAddress(_ namespace, broker int) string {
	return fmt.Sprint(kubenode.Address, ":", 31090+broker)
}

// test installs the profile, and changes a setting under load.
func (d deployment) test(plain namespace) {
	n := plain.withSecrets()
	values := []string{profile(d.profile)}
	switch d.profile {
	case "default":
		d.applyReleasedManifest(plain)
		values = append(values, "--take-ownership", "--server-side=false", "--set=networkPolicy.clientNamespaces={*}")
	case "full":
		n.addMonitoringTypes()
		values = append(values, "--set=rack.podsHaveZoneLabel=true")
		fallthrough
	default:
		n.deploy(values...)
	}
	n.awaitAlone("ringlog-0") // the others have no volumes yet
	old := n.awaitRollout()

	w := n.startWriter(d.client(n, true))
	n.deploy(append(values, `--set=broker.config.num\.partitions=7`, "--set=controller.podAnnotations.rollout=second")...)
	pods := n.awaitRollout()
	n.awaitDeleted(old...)
	w.verify()
	n.awaitHealthy()
	n.checkDoctor()
	d.checkSettings(n)
	if d.tls || d.sasl {
		d.checkAccess(n, pods)
	}
}

// applyReleasedManifest makes room for the pods on one node. Anti-affinity has no effect for a label that it lacks.
func (deployment) applyReleasedManifest(n namespace) {
	edits := strings.NewReplacer("image: ringlog", "image: ringlog:new", "kubernetes.io/hostname", "absent", `{cpu: "1", memory: 2Gi}`, "{cpu: 20m, memory: 256Mi}")
	must(n.t, n.kubectl(edits.Replace(read(n.t, releasedPath)), "apply -f -"))
}

func (d deployment) client(n securedNamespace, login bool) *kgo.Client {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		// No load balancer runs, so an external name leads straight to the Service behind it.
		socket, err := dialer.DialContext(ctx, network, strings.Replace(address, ".kafka.test", "-external."+n.Name+".svc", 1))
		if err != nil || !d.tls {
			return socket, err
		}
		config := n.trust.Clone()
		config.ServerName, _, _ = net.SplitHostPort(address)
		if login && !d.sasl {
			config.Certificates = []tls.Certificate{n.certificate}
		}
		return tls.Client(socket, config), nil
	}
	options := []kgo.Opt{kgo.SeedBrokers(d.address(n.namespace, 0)), kgo.Dialer(dial)}
	if login && d.sasl {
		options = append(options, kgo.SASL(scram.Auth{User: "admin", Pass: adminPassword}.AsSha512Mechanism()))
	}
	return n.client(options...)
}

func (d deployment) checkSettings(n securedNamespace) {
	t, admin := n.t, kadm.NewClient(d.client(n, true))
	topic, err := admin.CreateTopic(t.Context(), -1, -1, nil, "later")
	if err != nil || topic.NumPartitions != 7 {
		t.Errorf("the upgrade did not apply num.partitions: %d, %v", topic.NumPartitions, err)
	}
	brokers, err := admin.ListBrokers(t.Context())
	must(t, err)
	for _, b := range brokers {
		if got, want := fmt.Sprint(b.Host, ":", b.Port), d.address(n.namespace, int(b.NodeID)); got != want {
			t.Errorf("broker %d advertises %s, want %s", b.NodeID, got, want)
		}
	}
	if d.profile != "full" {
		return
	}
	disks, err := admin.DescribeAllLogDirs(t.Context(), nil)
	must(t, err)
	for _, b := range brokers {
		if len(brokers) != 3 || b.Rack == nil || *b.Rack != kubenode.Zone || len(disks[b.NodeID]) != 2 {
			t.Errorf("want three brokers, each with the node's zone and two disks: %+v, %v", b, disks[b.NodeID])
		}
	}
}

func (d deployment) checkAccess(n securedNamespace, pods []kubenode.Pod) {
	rejection := 403
	if d.sasl {
		rejection = 401
		n.addScraper()
	}
	if d.client(n, false).Ping(n.t.Context()) == nil {
		n.t.Error("a client needs no login")
	}
	for _, p := range pods {
		must(n.t, n.get(p, "/metrics", credentials{}, rejection))
		await(n.t, func() error { return n.get(p, "/metrics", credentials{password: d.sasl, certificate: !d.sasl}, 200) })
	}
	n.checkNoSecrets()
	n.checkPeerPortIsClosed(pods[0])
}
