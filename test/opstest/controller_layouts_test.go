package opstest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/auth/devcert"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// layout has the kinds of settings that a Kafka distribution generates for separate roles, one on each line.
type layout struct {
	shared, controller, broker string
	environment                bool // instead of a file
	quick                      bool // it also runs outside the soak tier
	brokersFirst               bool
}

var layouts = map[string]layout{
	"apache image": {environment: true, brokersFirst: true,
		shared: `node.id={id}
			controller.quorum.voters={voters}
			controller.listener.names=CONTROLLER
			offsets.topic.replication.factor=1
			group.initial.rebalance.delay.ms=0
			share.coordinator.state.topic.min.isr=1
			log.dirs={dir}`,
		controller: `process.roles=controller
			listeners=CONTROLLER://{peer}`,
		broker: `process.roles=broker
			listeners=PLAINTEXT://{internal},PLAINTEXT_HOST://{client}
			advertised.listeners=PLAINTEXT://{internal},PLAINTEXT_HOST://{client}
			listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
			inter.broker.listener.name=PLAINTEXT`},
	"bitnami chart": {
		shared: `node.id={id}
			controller.quorum.bootstrap.servers={servers}
			controller.listener.names=CONTROLLER
			inter.broker.listener.name=INTERNAL
			log.dir={dir}
			logs.dir={dir}.text`,
		controller: `process.roles=controller
			listeners=CONTROLLER://{peer}
			listener.security.protocol.map=CONTROLLER:PLAINTEXT`,
		broker: `process.roles=broker
			listeners=CLIENT://{client},INTERNAL://{internal}
			advertised.listeners=CLIENT://{client},INTERNAL://{internal}
			listener.security.protocol.map=CONTROLLER:PLAINTEXT,CLIENT:PLAINTEXT,INTERNAL:PLAINTEXT`},
	"strimzi": {quick: true, brokersFirst: true,
		shared: `node.id={id}
			controller.quorum.voters={voters}
			controller.listener.names=CONTROLPLANE-9090
			listener.name.controlplane-9090.ssl.keystore.location={keys}/node.pem
			listener.name.controlplane-9090.ssl.truststore.location={keys}/ca.pem
			listener.name.controlplane-9090.ssl.client.auth=required
			sasl.enabled.mechanisms=
			ssl.endpoint.identification.algorithm=HTTPS
			metadata.log.dir={dir}
			log.dirs={dir}
			offsets.topic.replication.factor=3
			default.replication.factor=3
			min.insync.replicas=2`,
		controller: `process.roles=controller
			listeners=CONTROLPLANE-9090://{peer}
			advertised.listeners=CONTROLPLANE-9090://{peer}
			listener.security.protocol.map=CONTROLPLANE-9090:SSL`,
		broker: `process.roles=broker
			listeners=REPLICATION-9091://{internal},PLAIN-9092://{client}
			advertised.listeners=REPLICATION-9091://{internal},PLAIN-9092://{client}
			listener.security.protocol.map=CONTROLPLANE-9090:SSL,REPLICATION-9091:SSL,PLAIN-9092:PLAINTEXT
			inter.broker.listener.name=REPLICATION-9091
			listener.name.replication-9091.ssl.keystore.location={keys}/node.pem
			listener.name.replication-9091.ssl.truststore.location={keys}/ca.pem
			listener.name.replication-9091.ssl.client.auth=required`},
}

// configure replaces the command of each node by one that has only the layout's settings, an admin port and a small budget.
func (l layout) configure(t *testing.T, s *site) {
	keys, expires := t.TempDir(), time.Now().AddDate(1, 0, 0)
	ca, err := devcert.Issue(filepath.Join(keys, "ca.pem"), "ca", expires, nil)
	must(t, err)
	_, err = devcert.Issue(filepath.Join(keys, "node.pem"), "node", expires, ca)
	must(t, err)
	var voters, servers []string
	for _, n := range s.Controllers {
		voters, servers = append(voters, fmt.Sprint(n.ID, "@", n.Peer)), append(servers, n.Peer)
	}
	for _, n := range slices.Concat(s.Nodes, s.Controllers) {
		own := l.controller
		if n.Kafka != "" {
			own = l.broker
		}
		text := strings.NewReplacer("{id}", fmt.Sprint(n.ID), "{dir}", n.DataDir, "{peer}", n.Peer, "{client}", n.Kafka, "{internal}", n.Native, "{keys}", keys,
			"{voters}", strings.Join(voters, ","), "{servers}", strings.Join(servers, ",")).Replace(l.shared + "\n" + own)
		n.Argv = []string{ringlogtest.Binary(t), "serve", "--admin-addr", n.Admin, "--memory", "128MiB", "--journal-bytes", "4MiB", "--set", "offsets.topic.num.partitions=2"}
		if !l.environment {
			n.Argv = append(n.Argv, "--config", writeSettings(t, text))
			continue
		}
		command := []string{"env"}
		for setting := range strings.FieldsSeq(text) {
			name, value, _ := strings.Cut(setting, "=")
			command = append(command, "KAFKA_"+strings.ToUpper(strings.ReplaceAll(name, ".", "_"))+"="+value)
		}
		n.Argv = append(command, n.Argv...)
	}
}

func TestKafkaLayoutsWithDedicatedControllers(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	for name, l := range layouts {
		t.Run(name, func(t *testing.T) {
			if !l.quick {
				testenv.SoakOnly(t)
			}
			t.Parallel()
			s := newDedicatedSite(t, 3)
			l.configure(t, s)
			if !l.brokersFirst {
				must(t, (&devcluster.Cluster{Nodes: s.Controllers}).Start(t.Context()))
			}
			for _, n := range s.Nodes {
				must(t, n.Launch())
			}
			for _, n := range s.Nodes {
				must(t, devcluster.Await(t.Context(), "the peer port", func(context.Context) error {
					if log, _ := os.ReadFile(n.Log); n.Running() && !strings.Contains(string(log), "peer address chosen") {
						return fmt.Errorf("the log is %s", log)
					}
					return nil
				}))
			}
			must(t, s.Start(t.Context()))
			s.activeController()
			s.run("topic create orders", "")
			s.fill("orders", 3, 1)
			s.run("consume orders --group readers --until end --json", `"offset":2`)
		})
	}
}
