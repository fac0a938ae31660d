package opstest

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/testenv"
)

const (
	asBootstrap = " -X sasl.mechanism=SCRAM-SHA-256 -X user=admin -X pass=first"
	asRescue    = " -X sasl.mechanism=PLAIN -X user=rescue -X pass=rescue"
	asEve       = " -X sasl.mechanism=PLAIN -X user=eve -X pass=eve"
	openToAll   = "allow.everyone.if.no.acl.found=true"
)

// requireLogin gives a node the super users of asBootstrap and asRescue, and the ordinary one of asEve.
func requireLogin(n *devcluster.Node) {
	n.Argv[slices.Index(n.Argv, "--kafka-addr")+1] = "SASL_PLAINTEXT://" + n.Kafka
	n.Argv = argvWith(n, "listener.security.protocol.map=PEER:PLAINTEXT", "sasl.enabled.mechanisms=SCRAM-SHA-256,PLAIN",
		`listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_rescue="rescue" user_eve="eve";`,
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:admin;User:rescue", "ringlog.bootstrap.user=admin:first")
}

func argvWith(n *devcluster.Node, settings ...string) []string {
	argv := slices.Clone(n.Argv)
	for _, setting := range settings {
		argv = append(argv, "--set", setting)
	}
	return argv
}

func (s *site) setAdminPassword(password string) {
	s.t.Helper()
	argv := s.argv("user create admin --password-stdin" + asRescue)
	command := exec.CommandContext(s.t.Context(), argv[0], argv[1:]...)
	command.Stdin = strings.NewReader(password)
	if output, err := command.CombinedOutput(); err != nil {
		s.t.Fatalf("%v: %s", err, output)
	}
}

// relaunch starts a node with an empty log file, and does not wait for it.
func (s *site) relaunch(n *devcluster.Node) {
	s.t.Helper()
	n.Kill()
	must(s.t, errors.Join(os.Truncate(n.Log, 0), n.Launch()))
}

// approveAccess gives a waiting node's next startup the setting that it asks for.
func (s *site) approveAccess(n *devcluster.Node) {
	n.Argv = argvWith(n, regexp.MustCompile(`ringlog\.reviewed\.access=\w+`).FindString(n.LogTail(1000)))
}

func TestRevokedAccessStaysRevokedWithoutTheMetadata(t *testing.T) {
	t.Parallel()
	for name, cluster := range map[string]bool{"standalone": false, "cluster": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, n, dirs := newBrokerWithDisks(t, 2, cluster)
			must(t, n.Stop())
			n.Argv = argvWith(n, "ringlog.keep.security=false")
			plain := slices.Clone(n.Argv)
			requireLogin(n)
			must(t, n.Start(t.Context()))
			s.run("topic create orders -p 1"+asBootstrap, "")
			s.run("disk move orders --to "+dirs[1]+asBootstrap, "")
			s.setAdminPassword("second")

			if s.replaceMetadataDisk(n); cluster {
				s.giveUpCluster(n)
				if text, _ := os.ReadFile(filepath.Join(dirs[0], "ringlog.properties")); strings.Contains(string(text), "format.version=2") {
					t.Error("an older release would take the directory for a new one")
				}
				must(t, os.Rename(dirs[1], dirs[1]+".unmounted"))
				s.fails(n.Argv, "none of the node's other disks")
				must(t, os.Rename(dirs[1]+".unmounted", dirs[1]))
			}
			if !cluster { // the first startup lacks the security settings
				secure := n.Argv
				n.Argv = plain
				must(t, errors.Join(n.Start(t.Context()), n.Stop()))
				n.Argv = secure
			}
			must(t, n.Start(t.Context()))
			s.fails(s.argv("cluster logs list"+asBootstrap), "SASL_AUTHENTICATION_FAILED")
			s.awaitLog(n, "the bootstrap user is not created")

			n.Argv = argvWith(n, openToAll)
			must(t, errors.Join(n.Stop(), n.Start(t.Context())))
			s.awaitLog(n, "does not apply to the cluster resource")
			s.fails(s.argv("cluster logs list"+asBootstrap), "SASL_AUTHENTICATION_FAILED")
			s.fails(s.argv("cluster logs adopt orders"+asEve), "CLUSTER_AUTHORIZATION_FAILED")
			s.fails(s.argv("acl create --allow-principal eve --operation alter --cluster"+asEve), "CLUSTER_AUTHORIZATION_FAILED")
			s.fails(s.argv("cluster logs adopt orders"+asRescue), "add an ACL for it first")
			s.run("acl create --allow-principal alice --operation read --topic orders"+asRescue, "")
			s.run("cluster logs adopt orders"+asRescue, "")
		})
	}
}

// startFounderAndMember starts the cluster "former", whose second node has two disks and a log.
func startFounderAndMember(t *testing.T) (s *site, founder, n *devcluster.Node) {
	s = newSite(t, "ringlog.disk.free.min.bytes=0")
	s.Nodes = s.Nodes[:2]
	founder, n = s.Nodes[0], s.Nodes[1]
	setDisks(n, n.DataDir, n.DataDir+"b")
	for _, each := range s.Nodes {
		each.Argv = append(each.Argv, "--peers", founder.Peer)
		requireLogin(each)
	}
	founder.Argv = argvWith(founder, "cluster-id=former")
	must(t, s.Start(t.Context()))
	s.run("topic create orders -p 1 --replication-factor 2"+asBootstrap, "")
	return s, founder, n
}

func TestKeptLogsJoinAnotherClusterOnlyOnRequest(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, founder, n := startFounderAndMember(t)
	s.replaceMetadataDisk(n) // its own cluster takes it back as it is
	must(t, errors.Join(n.Start(t.Context()), os.RemoveAll(n.DataDir+".lost")))
	if acls := s.run("acl list"+asBootstrap, ""); strings.Contains(acls, "kept-logs") {
		t.Errorf("ACLs: %s", acls)
	}

	s.replaceMetadataDisk(n)
	founder.Kill()
	founder.Argv = argvWith(founder, "cluster-id=new")
	must(t, errors.Join(os.RemoveAll(founder.DataDir), founder.Start(t.Context())))
	const lost = "ringlog.lost.cluster.id=former"
	s.fails(n.Argv, lost)
	s.fails(argvWith(n, "ringlog.lost.cluster.id=another"), lost)
	s.fails(argvWith(n, "cluster-id=new"), "but cluster-id is new")

	n.Argv = argvWith(n, lost, "ringlog.bootstrap.user=")
	s.relaunch(n)
	s.awaitLog(n, "has the password from")
	s.eventually("cluster status"+asRescue, "have joined the cluster but not finished")
	s.eventually("cluster status --json"+asRescue, "set ringlog.reviewed.access=")
	s.fails(s.argv("cluster logs adopt orders"+asRescue), "brokers [2] did not respond")

	s.approveAccess(n)
	s.setAdminPassword("second")
	s.relaunch(n)
	s.awaitLog(n, "users or ACLs of its own")
	s.approveAccess(n)
	s.run("acl create --allow-principal eve --operation alter --cluster"+asRescue, "")
	s.relaunch(n)
	s.awaitLog(n, "users or ACLs of its own")
	s.approveAccess(n)
	n.Kill()
	must(t, n.Start(t.Context()))
}

func TestWaitingNodeCanBeDecommissioned(t *testing.T) {
	t.Parallel()
	s, founder, n := startFounderAndMember(t)
	s.replaceMetadataDisk(n)
	founder.Kill()
	must(t, errors.Join(os.RemoveAll(founder.DataDir), founder.Start(t.Context())))
	s.relaunch(n)
	s.awaitLog(n, "has the password from")
	n.Kill()
	s.run("cluster decommission 2"+asRescue, "Node 2 was removed")
	s.run("cluster logs list"+asRescue, "No unlisted logs")
}

func TestRejoinWithoutMetadataProtectsTheLogs(t *testing.T) {
	t.Parallel()
	s, founder, n := startFounderAndMember(t)
	s.Kill()
	must(t, errors.Join(os.RemoveAll(founder.DataDir), os.Remove(filepath.Join(n.DataDir, "metadata.db")), founder.Start(t.Context())))
	s.onHost("cluster", "recover", "--join", "--data-dir", n.DataDir+","+n.DataDir+"b")
	s.setAdminPassword("first") // as a provisioning script would
	s.relaunch(n)
	s.awaitLog(n, "has the password from")
	s.setAdminPassword("second")
	s.relaunch(n)
	s.awaitLog(n, "users or ACLs of its own")
	s.approveAccess(n)
	n.Kill()
	must(t, n.Start(t.Context()))
	s.run("acl list"+asRescue, "ringlog-kept-logs")
}

func TestStatusNamesTheApprovalForADedicatedController(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := newDedicatedSite(t, 1, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", openToAll)
	must(t, s.Start(t.Context()))
	s.activeController()
	n := s.Controllers[2]
	s.run("acl create --allow-principal alice --operation read --topic orders", "")
	// It has the mark of lost metadata and a directory that the cluster does not know, like a founder after a reset.
	s.Kill()
	must(t, os.RemoveAll(n.DataDir))
	s.relaunch(n)
	s.awaitLog(n, "waiting to join")
	must(t, errors.Join(os.WriteFile(filepath.Join(n.DataDir, "metadata.lost"), nil, 0o600), s.Controllers[0].Launch(), s.Controllers[1].Launch(), s.Nodes[0].Launch()))
	s.awaitLog(n, "users or ACLs of its own")
	s.approveAccess(n)
	s.eventually("cluster status --json", "set "+n.Argv[len(n.Argv)-1])
	s.relaunch(n)
	s.eventually("cluster status", "is healthy")
}
