package opstest

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/adminwire"
	"ringlog/raftctl"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

const heldSummary = "holds metadata changes that the quorum lacks"

// local runs a command that needs no broker.
func (s *site) local(line string) (string, error) {
	return s.exec(append([]string{ringlogtest.Binary(s.t)}, strings.Fields(line)...))
}

// awaitConflict waits until each node is held, and returns the commands that the failing status names.
func (s *site) awaitConflict(nodes ...*devcluster.Node) (commands []string) {
	s.t.Helper()
	for _, n := range nodes {
		s.eventually("cluster status --fixes", "discard --data-dir "+n.DataDir)
	}
	output, err := s.exec(s.argv("cluster status --fixes"))
	if err == nil || !strings.Contains(output, heldSummary) {
		s.t.Fatalf("status: %v\n%s", err, output)
	}
	plain, _ := s.exec(s.argv("cluster status"))
	if s.t.Log(plain); strings.Count(plain, "See docs/operating/recovery.md#newer-metadata") > 1 {
		s.t.Error("the conflicts are not grouped")
	}
	for _, match := range regexp.MustCompile("`ringlog ([^`]*)`").FindAllStringSubmatch(output, -1) {
		commands = append(commands, match[1])
	}
	return commands
}

// remedy runs those of the commands that start with prefix, once each. It leaves those with a placeholder for a
// node's data directory to the caller.
func (s *site) remedy(commands []string, prefix string) (output string) {
	s.t.Helper()
	for _, line := range slices.Compact(slices.Sorted(slices.Values(commands))) {
		if strings.HasPrefix(line, prefix) && !strings.Contains(line, adminwire.DataDirs) {
			if strings.HasPrefix(line, "cluster recover") {
				line += " --yes" // the other voters are stopped
			}
			printed, err := s.local(line)
			if output += printed; err != nil {
				s.t.Fatalf("%s: %v\n%s", line, err, printed)
			}
		}
	}
	return output
}

// restoreControllers makes changes after a snapshot of the controllers, and starts all nodes with that snapshot.
func (s *restoreSite) restoreControllers(change func()) {
	var restores []func()
	for _, n := range s.Controllers {
		restores = append(restores, s.snapshot(n))
	}
	change()
	s.Kill()
	for _, restore := range restores {
		restore()
	}
	for _, n := range slices.Concat(s.Controllers, s.Nodes) {
		must(s.t, n.Launch())
	}
}

func TestRunbookControllersReturnFromSnapshots(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := &restoreSite{site: newDedicatedSite(t, 2, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")}
	must(t, s.Start(t.Context()))
	_, err := kadm.NewClient(s.client()).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "mallory", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}})
	must(t, err)
	s.restoreControllers(func() {
		s.run("topic create orders -p 3", "")
		s.write()
		s.run("user delete mallory", "")
		s.run("acl create --deny-principal eve --topic payroll --operation read", "")
	})
	commands := s.awaitConflict(s.Nodes...)
	s.fails(s.argv("topic list"), "")
	awaitProbe(t, s.Nodes[0], "/readyz", 503, "")
	for _, want := range []string{`topic +orders +3 partition`, `user +mallory .* absent +has a password`, `deny-acl +Read on Topic "payroll" for "User:eve" from \* +denied +absent`} {
		if shown := s.remedy(commands, "cluster metadata show"); !regexp.MustCompile(want).MatchString(shown) {
			t.Errorf("no %q in:\n%s", want, shown)
		}
	}

	// Keep the newer metadata. The controllers' --peers do not list the broker that takes over.
	s.Kill()
	recovered := s.remedy(commands, "cluster recover --data-dir")
	for _, n := range slices.Concat(s.Controllers, s.Nodes) {
		if !strings.Contains(recovered, n.DataDir+"/") {
			s.recover(n, "--join")
		}
	}
	must(t, s.Start(t.Context()))
	s.expect(s.written)
	s.run("acl list", "User:eve")
	if users := s.run("user list", ""); strings.Contains(users, "mallory") {
		t.Errorf("the deleted user is back: %s", users)
	}
	s.activeController()

	// Give it up, and adopt the logs.
	s.restoreControllers(func() {
		s.run("topic create later -p 2", "")
		s.fill("later", 4, 1)
	})
	s.awaitConflict(s.Nodes...)
	if output, err := s.local("cluster metadata discard --data-dir " + s.Nodes[0].DataDir); err == nil || !strings.Contains(output, "later") {
		t.Fatalf("without confirmation: %v\n%s", err, output)
	}
	s.block("recovery.md#newer-metadata", s.Nodes[0]).run("later")
	s.block("controllers.md#restored-controllers", s.Nodes[1]).run("later")
	s.Nodes[0].Kill() // the consent is durable
	s.block("recovery.md#newer-metadata/2", s.Nodes[0]).run("")
	s.block("controllers.md#restored-controllers/2", s.Nodes[1]).run("")
	must(t, s.Start(t.Context()))
	s.expect(s.written)
	s.run("cluster status --json", "broker 2 has 2 left-over log(s)")
	if kept, _ := filepath.Glob(raftctl.Path(s.Nodes[0].DataDir) + ".discarded-*"); len(kept) != 1 {
		t.Errorf("copies of the discarded metadata: %v", kept)
	}
	s.run("topic create later", "")
	s.fails(s.argv("cluster logs adopt later"), "--as")
	s.run("cluster logs adopt later --as found", "Still unlisted: 2")
	s.eventually("cluster status", "is healthy")
	s.fails(s.argv("cluster logs drop later"), "--yes")
	s.run("cluster logs drop later --yes", "Deleted 2 logs")
	s.fill("found", 2, 1)
	if records := strings.Count(s.run("consume found --until end --json", ""), `"offset"`); records != 6 {
		t.Errorf("%d of 6 records", records)
	}
	if status := s.run("cluster status", ""); strings.Contains(status, "left-over") {
		t.Error(status)
	}
	s.run("acl create --allow-principal ANONYMOUS --cluster --operation describe", "")
	s.fails(s.argv("cluster logs adopt later"), "CLUSTER_AUTHORIZATION_FAILED")
}

func TestStandaloneBrokerAdoptsLogsAfterItsMetadataWasRestored(t *testing.T) {
	t.Parallel()
	b := ringlogtest.Start(t, ringlogtest.Options{})
	s := &site{Cluster: &devcluster.Cluster{Nodes: []*devcluster.Node{{Kafka: b.Address}}}, t: t}
	restart := func(between func()) {
		b.Kill()
		between()
		b.Launch()
		b.WaitReady()
	}
	old, err := os.ReadFile(raftctl.Path(b.DataDirectory))
	must(t, err)
	s.run("topic create orders -p 2", "")
	restart(func() {}) // the logs get a later epoch than a new topic has
	s.fill("orders", 6, 1)
	restart(func() { must(t, os.WriteFile(raftctl.Path(b.DataDirectory), old, 0o600)) })
	s.fails(s.argv("cluster status"), "has 2 log(s) that no metadata lists")
	s.run("cluster logs adopt orders --dry-run", "Nothing was changed")
	s.run("cluster logs adopt orders", "Adopted as topic orders")
	s.fails(s.argv("cluster logs drop orders --yes"), "no unlisted log")
	s.run("topic describe orders", "retention.ms")
	s.fill("orders", 2, 1)
	restart(func() {})
	s.run("cluster status", "is healthy")
	if records := strings.Count(s.run("consume orders --until end --json", ""), `"offset"`); records != 8 {
		t.Errorf("%d of 8 records", records)
	}
}

// startAndDiscard starts a node that has newer metadata than the running quorum, and gives that metadata up.
func (s *site) startAndDiscard(n *devcluster.Node) {
	must(s.t, n.Launch())
	commands := s.awaitConflict(n)
	awaitProbe(s.t.(*testing.T), n, "/metrics", 200, `ringlog_problems{kind="metadata-conflict",severity="critical"} 1`)
	s.remedy(slices.DeleteFunc(commands, func(line string) bool { return !strings.Contains(line, n.DataDir) }), "cluster metadata discard")
	must(s.t, n.Start(s.t.Context()))
}

func TestNewestSnapshotIsKeptAfterTheQuorumHasChanged(t *testing.T) {
	testenv.SoakOnly(t)
	s := startRestoreSite(t)
	s.restoreAll()
	s.run("topic create meanwhile", "")
	var changes errgroup.Group
	for range 40 { // the quorum compacts its log beyond the end of the third node's
		admin := kadm.NewClient(s.client())
		changes.Go(func() (err error) {
			for n := 0; n < 55 && err == nil; n++ {
				_, err = admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.bytes", Value: new(fmt.Sprint(1<<30 + n))}}, "meanwhile")
			}
			return err
		})
	}
	must(t, changes.Wait())
	must(t, s.Nodes[2].Launch())
	commands := s.awaitConflict(s.Nodes[2])
	s.Kill()
	if output := s.remedy(commands, "cluster recover --data-dir"); !strings.Contains(output, "meanwhile") {
		t.Errorf("recover does not show the quorum's side:\n%s", output)
	}
	for _, n := range s.Nodes[:2] {
		s.recover(n, "--join")
	}
	must(t, s.Nodes[2].Start(t.Context()))
	for _, n := range s.Nodes[:2] {
		s.startAndDiscard(n)
	}
	s.expect(s.written)
	s.run("topic describe later", "later")
	s.run("cluster logs list", "meanwhile")
}

func TestSoleControllerReturnsFromASnapshotUnderARunningBroker(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	cluster, err := devcluster.New(devcluster.Options{Binary: ringlogtest.Binary(t), Dir: ringlogtest.KeptOnFailure(t), Nodes: 1, Controllers: 1,
		BasePort: ringlogtest.ClusterPorts(t), Settings: []string{"ringlog.journal.bytes=4MiB"}})
	must(t, err)
	t.Cleanup(cluster.Kill)
	s, controller, broker := &restoreSite{site: &site{Cluster: cluster, t: t}}, cluster.Controllers[0], cluster.Nodes[0]
	must(t, s.Start(t.Context()))
	restore := s.snapshot(controller)
	must(t, controller.Stop()) // both histories then have the same term
	must(t, controller.Start(t.Context()))
	s.run("topic create orders -p 3", "")
	s.write()
	controller.Kill()
	restore()
	must(t, controller.Launch())
	commands := s.awaitConflict(broker)
	s.Kill()
	s.remedy(commands, "cluster recover --data-dir")
	s.recover(controller, "--join")
	must(t, s.Start(t.Context()))
	s.expect(s.written)
}

func TestOneRestoredNodeRepairsItselfAndReportsLeftOverLogs(t *testing.T) {
	testenv.SoakOnly(t)
	s := startRestoreSite(t)
	node := s.Nodes[2]
	s.run("topic create brief", "")
	restore := s.snapshot(node)
	s.run("topic delete brief", "")
	s.write()
	s.eventually("cluster status", "is healthy")
	for _, prepare := range []func(){restore, func() {}} { // the second startup has no earlier metadata to go by
		node.Kill()
		prepare()
		must(t, node.Start(t.Context()))
		s.expect(s.written)
		s.run("cluster status --json", "broker 3 has 1 left-over log(s)")
	}
}

func TestHeldBrokerOfASecuredClusterRequiresALogin(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	cluster, err := devcluster.New(devcluster.Options{Binary: ringlogtest.Binary(t), Dir: ringlogtest.KeptOnFailure(t), Nodes: 1, Controllers: 1,
		BasePort: ringlogtest.ClusterPorts(t), Secure: true, Settings: []string{"ringlog.journal.bytes=4MiB"}})
	must(t, err)
	t.Cleanup(cluster.Kill)
	s, login := &restoreSite{site: &site{Cluster: cluster, t: t}}, " --command-config "+cluster.ClientConfig
	must(t, s.Start(t.Context()))
	s.restoreControllers(func() { s.eventually("topic create orders --if-not-exists"+login, "orders") })
	s.eventually("cluster status"+login, heldSummary)
	if output, err := s.exec(s.argv("cluster status")); err == nil || strings.Contains(output, heldSummary) {
		t.Errorf("without a login: %v\n%s", err, output)
	}
}
