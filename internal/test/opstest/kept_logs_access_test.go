package opstest

import (
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"ringlog/internal/drill/devcluster"
)

const (
	asBootstrap = " -X sasl.mechanism=SCRAM-SHA-256 -X user=admin -X pass=first"
	asRescue    = " -X sasl.mechanism=PLAIN -X user=rescue -X pass=rescue"
	openToAll   = "allow.everyone.if.no.acl.found=true"
)

// requireLogin gives a node the users of asBootstrap and asRescue.
func requireLogin(n *devcluster.Node) {
	n.Argv[slices.Index(n.Argv, "--kafka-addr")+1] = "SASL_PLAINTEXT://" + n.Kafka
	n.Argv = argvWith(n, "listener.security.protocol.map=PEER:PLAINTEXT", "sasl.enabled.mechanisms=SCRAM-SHA-256,PLAIN",
		`listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_rescue="rescue";`,
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:admin;User:rescue", "ringlog.bootstrap.user=admin:first")
}

func argvWith(n *devcluster.Node, settings ...string) []string {
	argv := slices.Clone(n.Argv)
	for _, setting := range settings {
		argv = append(argv, "--set", setting)
	}
	return argv
}

func (s *site) changeAdminPassword() {
	s.t.Helper()
	argv := s.argv("user create admin --password-stdin" + asRescue)
	command := exec.CommandContext(s.t.Context(), argv[0], argv[1:]...)
	command.Stdin = strings.NewReader("second")
	if output, err := command.CombinedOutput(); err != nil {
		s.t.Fatalf("%v: %s", err, output)
	}
}

func TestRevokedBootstrapPasswordStaysRevoked(t *testing.T) {
	for name, cluster := range map[string]bool{"standalone": false, "cluster": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, n, dirs := newBrokerWithDisks(t, 2, cluster)
			must(t, n.Stop())
			requireLogin(n)
			must(t, n.Start(t.Context()))
			s.run("topic create orders -p 1"+asBootstrap, "")
			s.run("disk move orders --to "+dirs[1]+asBootstrap, "")
			s.changeAdminPassword()

			s.replaceMetadataDisk(n)
			s.fails(argvWith(n, openToAll), "every user could adopt")
			for range 2 {
				must(t, errors.Join(n.Stop(), n.Start(t.Context())))
				s.fails(s.argv("cluster logs list"+asBootstrap), "SASL_AUTHENTICATION_FAILED")
			}
			if log, _ := os.ReadFile(n.Log); !strings.Contains(string(log), "the bootstrap user is not created") {
				t.Errorf("the setting is ignored silently:\n%s", log)
			}
			s.run("cluster logs adopt orders"+asRescue, "")
		})
	}
}

func TestKeptLogsJoinOnlyAClusterThatProtectsThem(t *testing.T) {
	for name, bootstrapped := range map[string]bool{"the founder has a bootstrap user": true, "it gets one later": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, "ringlog.disk.free.min.bytes=0")
			s.Nodes = s.Nodes[:2]
			founder, n := s.Nodes[0], s.Nodes[1]
			setDisks(n, n.DataDir, n.DataDir+"b")
			for _, each := range s.Nodes {
				each.Argv = append(each.Argv, "--peers", founder.Peer)
				requireLogin(each)
			}
			configured := founder.Argv
			founder.Argv = argvWith(founder, "cluster-id=former")
			must(t, s.Start(t.Context()))

			s.replaceMetadataDisk(n) // its own cluster takes it back as it is
			must(t, n.Start(t.Context()))

			must(t, os.RemoveAll(n.DataDir+".lost"))
			s.replaceMetadataDisk(n)
			founder.Kill()
			must(t, os.RemoveAll(founder.DataDir))
			if founder.Argv = configured; !bootstrapped {
				founder.Argv = argvWith(founder, "ringlog.bootstrap.user=")
			}
			must(t, founder.Start(t.Context()))
			const lost = "ringlog.lost.cluster.id=former"
			s.fails(n.Argv, lost)
			s.fails(argvWith(n, "ringlog.lost.cluster.id=another"), lost)
			s.fails(argvWith(n, "cluster-id=another"), lost)
			n.Argv = argvWith(n, lost)
			if bootstrapped {
				s.fails(n.Argv, `user "admin" still has the password`)
				s.changeAdminPassword()
			}
			s.fails(argvWith(n, openToAll), "every user could adopt")
			founder.Argv = configured
			must(t, errors.Join(founder.Stop(), founder.Start(t.Context())))
			s.run("acl create --allow-principal admin --operation alter --cluster"+asRescue, "")
			n.Argv = argvWith(n, openToAll)
			must(t, n.Start(t.Context()))
			s.fails(s.argv("cluster logs list"+asBootstrap), "SASL_AUTHENTICATION_FAILED")
		})
	}
}
