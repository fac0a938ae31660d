package opstest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/adminwire"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

const (
	corruptMetadata = "not a database"
	shortSession    = "broker.session.timeout.ms=1500"
)

func (s *site) corruptMetadata(nodes ...*devcluster.Node) {
	for _, n := range nodes {
		n.Kill()
		must(s.t, os.WriteFile(filepath.Join(n.DataDir, "metadata.db"), []byte(corruptMetadata), 0o600))
	}
}

// protectsKeptLogs needs no authorizer, unlike acl list.
func (s *site) protectsKeptLogs(n *devcluster.Node) bool {
	stored, err := os.ReadFile(filepath.Join(n.DataDir, "metadata.db"))
	must(s.t, err)
	return bytes.Contains(stored, []byte("ringlog-kept-logs"))
}

// advised starts a node that must fail, and returns the command with this prefix from its error.
func (s *site) advised(n *devcluster.Node, prefix string) []string {
	s.t.Helper()
	output, err := s.exec(n.Argv)
	match := regexp.MustCompile("`ringlog (" + prefix + "[^`]*)`").FindStringSubmatch(output)
	if err == nil || match == nil {
		s.t.Fatalf("%v, want %q in: %s", err, prefix, output)
	}
	return strings.Fields(match[1])
}

func (s *site) failsOnHost(arguments []string, want string) {
	s.t.Helper()
	s.fails(append([]string{ringlogtest.Binary(s.t)}, arguments...), want)
}

// awaitWaitFix returns the last fix of the status of waiting nodes, once it has that many commands with this word.
func (s *site) awaitWaitFix(word string, commands int) (fix adminwire.Fix) {
	s.t.Helper()
	must(s.t, devcluster.Await(s.t.Context(), "a fix with "+word, func(ctx context.Context) error {
		argv := s.argv("cluster status --json")
		output, failed := exec.CommandContext(ctx, argv[0], argv[1:]...).Output()
		var status struct {
			Findings []struct {
				Kind  string
				Fixes []adminwire.Fix
			}
		}
		if _ = json.Unmarshal(output, &status); failed != nil && len(status.Findings) == 1 && status.Findings[0].Kind == "startup-waiting" {
			fix = status.Findings[0].Fixes[len(status.Findings[0].Fixes)-1]
			if len(slices.DeleteFunc(slices.Clone(fix.Steps), func(step adminwire.Step) bool { return !slices.Contains(step.Command, word) })) == commands {
				return nil
			}
		}
		return fmt.Errorf("%v: %s", failed, output)
	}))
	return fix
}

// followWhileStopped kills all nodes and runs the commands of a fix.
func (s *site) followWhileStopped(fix adminwire.Fix) {
	s.t.Helper()
	s.Kill()
	for _, step := range fix.Steps {
		for _, n := range slices.Concat(s.Nodes, s.Controllers) {
			if step.Action == adminwire.ActionRun && n.ID == *step.Node {
				s.onHost(strings.Fields(strings.Replace(strings.Join(step.Command[1:], " ")+" --yes", adminwire.DataDirs, n.DataDir, 1))...)
			}
		}
	}
}

// joinInVain follows the first advice of nodes whose metadata is corrupt, and leaves them waiting.
func (s *site) joinInVain(nodes ...*devcluster.Node) {
	for _, n := range nodes {
		s.onHost(s.advised(n, "cluster recover --join")...)
		s.relaunch(n)
	}
}

func TestStandaloneBrokerOutlivesItsMetadata(t *testing.T) {
	t.Parallel()
	for name, disks := range map[string]int{"corrupt": 1, "missing": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, n, dirs := newBrokerWithDisks(t, disks, false)
			s.createTopic("orders", 2)
			s.fill("orders", 10, 1)
			reset := []string{"cluster", "metadata", "reset", "--data-dir", dirs[disks-1], "--yes"}
			s.failsOnHost(reset, "in use")
			n.Kill()
			s.failsOnHost(reset, "is intact")

			file := filepath.Join(n.DataDir, "metadata.db")
			if s.corruptMetadata(n); name == "missing" {
				must(t, os.Remove(file))
			}
			advice := s.advised(n, "cluster metadata reset")
			s.failsOnHost(advice, "A reset loses all metadata")
			s.advised(n, "cluster metadata reset") // nothing has changed
			s.onHost(append(advice, "--yes")...)
			s.onHost(reset...) // it can be repeated
			if kept, _ := os.ReadFile(file + ".corrupt-1"); (string(kept) == corruptMetadata) != (name == "corrupt") {
				t.Errorf("kept file: %q", kept)
			}
			must(t, n.Start(t.Context()))
			s.awaitRemedy("logs-unlisted", "")
			s.adoptAndWrite("orders")
			must(t, errors.Join(n.Stop(), n.Start(t.Context())))
			s.expectRecords("orders", 11)
			s.run("cluster status", "")
		})
	}
}

func TestResetAdmitsNoRevokedUser(t *testing.T) {
	t.Parallel()
	s, n, _ := newBrokerWithDisks(t, 1, false)
	must(t, n.Stop())
	requireLogin(n)
	n.Argv = argvWith(n, openToAll)
	must(t, n.Start(t.Context()))
	s.run("topic create orders -p 1"+asBootstrap, "")
	must(t, n.Stop())
	file := filepath.Join(n.DataDir, "metadata.db")
	older, err := os.ReadFile(file)
	must(t, errors.Join(err, os.WriteFile(file+".before-recovery", older, 0o600), n.Start(t.Context())))
	s.setAdminPassword("second")

	s.corruptMetadata(n)
	if output := s.onHost(append(s.advised(n, "cluster metadata reset"), "--yes")...); !strings.Contains(output, "before-recovery is older metadata") {
		t.Error(output)
	}
	if older := s.onHost("dump", file+".before-recovery"); !strings.Contains(older, "orders") {
		t.Error(older)
	}
	must(t, n.Start(t.Context()))
	s.fails(s.argv("cluster logs list"+asBootstrap), "SASL_AUTHENTICATION_FAILED")
	s.fails(s.argv("cluster logs adopt orders"+asEve), "CLUSTER_AUTHORIZATION_FAILED")
	s.fails(s.argv("cluster logs adopt orders"+asRescue), "add an ACL for it first")
}

func TestClusterOutlivesAllItsMetadata(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) *site{
		"combined":  func(t *testing.T) *site { return newSite(t, shortSession) },
		"dedicated": func(t *testing.T) *site { return newDedicatedSite(t, 3, shortSession) },
	} {
		t.Run(name, func(t *testing.T) {
			testenv.SoakOnly(t)
			t.Parallel()
			s := start(t)
			must(t, s.Start(t.Context()))
			s.run("topic create orders -p 3", "")
			s.fill("orders", 30, 1)
			s.Kill()
			all := slices.Concat(s.Nodes, s.Controllers)
			s.corruptMetadata(all...)
			s.joinInVain(all...)
			fix := s.awaitWaitFix("reset", len(all))
			s.awaitLog(all[0], "cluster metadata reset --data-dir "+all[0].DataDir)
			if !fix.LosesData {
				t.Errorf("%+v", fix)
			}
			s.followWhileStopped(fix)
			must(t, s.Start(t.Context()))
			if !s.protectsKeptLogs(s.Nodes[0]) {
				t.Error("the new metadata lacks the ACL for kept logs")
			}
			s.adoptAndWrite("orders")
			s.run("cluster logs drop orders --yes", "") // the other replicas
			s.expectRecords("orders", 31)
			s.eventually("cluster status --json", `"healthy": true`)
		})
	}
}

// Empty brokers would otherwise create the bootstrap user, in a cluster that can take the former remote store.
func TestResetControllersProtectTheirNewCluster(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := newDedicatedSite(t, 1)
	controllers := &devcluster.Cluster{Nodes: s.Controllers}
	must(t, controllers.Start(t.Context()))
	s.corruptMetadata(s.Controllers...)
	for _, n := range s.Controllers {
		s.onHost(append(s.advised(n, "cluster metadata reset"), "--yes")...)
	}
	if must(t, controllers.Start(t.Context())); !s.protectsKeptLogs(s.Controllers[0]) {
		t.Error("the new metadata lacks the ACL for kept logs")
	}
}

func TestResetYieldsToIntactMetadata(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t, shortSession)
	s.run("topic create orders -p 3", "")
	s.fill("orders", 30, 1)

	n := s.Nodes[0]
	s.corruptMetadata(n)
	reset := append(s.advised(n, "cluster metadata reset"), "--yes")
	s.failsOnHost(reset, "has it")
	s.failsOnHost([]string{"cluster", "metadata", "reset", "--data-dir", n.DataDir, "--yes"}, "add the node's --peers")

	s.Kill() // now the command cannot tell, but startup does
	s.onHost(reset...)
	s.fails([]string{n.Argv[0], "serve", "--node-id", fmt.Sprint(n.ID), "--data-dir", n.DataDir, "--kafka-addr", n.Kafka, "--admin-addr", "off"}, "belongs to a cluster")
	must(t, s.Start(t.Context()))
	s.eventually("cluster status --json", `"healthy": true`)
	if s.protectsKeptLogs(n) {
		t.Error("the node's own cluster has got the ACL for kept logs")
	}

	s.Kill() // status prefers the last intact node
	s.corruptMetadata(s.Nodes[:2]...)
	s.joinInVain(s.Nodes[:2]...)
	s.relaunch(s.Nodes[2])
	s.followWhileStopped(s.awaitWaitFix("recover", 3))
	must(t, s.Start(t.Context()))
	s.eventually("cluster status --json", `"healthy": true`)
	s.expectRecords("orders", 30)
}

func TestIntactLearnerOutranksResetVoters(t *testing.T) {
	t.Parallel()
	for _, late := range []bool{false, true} {
		t.Run(fmt.Sprint("late=", late), func(t *testing.T) {
			testenv.SoakOnly(t)
			t.Parallel()
			s := startSite(t, shortSession)
			voters, learner := slices.Clone(s.Nodes), s.spare
			s.run("topic create orders -p 3", "")
			s.fill("orders", 30, 1)
			must(t, learner.Start(t.Context()))
			learner.Kill()
			s.corruptMetadata(voters...)
			for _, n := range voters {
				s.onHost(append(s.advised(n, "cluster metadata reset"), "--yes")...)
			}
			if s.Nodes = append(voters, learner); late {
				must(t, (&devcluster.Cluster{Nodes: voters}).Start(t.Context()))
			} else {
				for _, n := range slices.Backward(s.Nodes) {
					s.relaunch(n)
				}
				s.awaitWaitFix("recover", 1)
			}
			s.Kill()
			s.recover(learner)
			for _, n := range voters {
				if n.Argv = append(n.Argv, "--peers", learner.Peer+","+n.Peer); late {
					s.recover(n, "--join")
				}
			}
			must(t, learner.Start(t.Context()))
			for _, n := range voters {
				if s.relaunch(n); late {
					s.awaitLog(n, "startup waits for the operator")
					s.onHost("cluster", "metadata", "discard", "--data-dir", n.DataDir, "--yes")
				}
			}
			for _, n := range voters {
				s.awaitLog(n, "msg=ready")
			}
			must(t, devcluster.Await(t.Context(), "the records", func(context.Context) error {
				_, _ = s.exec(s.argv("cluster elect --unclean orders")) // the learner has no replica
				if output, _ := s.exec(s.argv("consume orders --until end")); strings.Count(output, "\n") != 30 {
					status, _ := s.exec(s.argv("cluster status"))
					return errors.New(status)
				}
				return nil
			}))
		})
	}
}

func TestWaitingNodeAdmitsOnlyConfiguredSuperUsers(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := newSite(t, shortSession, openToAll)
	for _, n := range s.Nodes {
		requireLogin(n)
	}
	must(t, s.Start(t.Context()))
	s.Kill()
	n := s.Nodes[0]
	s.relaunch(n)
	s.eventually("cluster status"+asRescue, "wait at startup")
	for _, user := range []string{asEve, asBootstrap, ""} {
		argv := s.argv("cluster status" + user)
		argv[slices.Index(argv, "--timeout")+1] = "2s"
		if output, err := s.exec(argv); err == nil || strings.Contains(output, "wait at startup") || strings.Contains(output, "SASL_AUTHENTICATION_FAILED") {
			t.Errorf("%q: %v: %s", user, err, output)
		}
	}
	held, err := net.Dial("tcp", n.Kafka) // does not keep the broker from taking over the port
	must(t, err)
	defer held.Close()
	for _, other := range s.Nodes[1:] {
		s.relaunch(other)
	}
	s.eventually("cluster status --json"+asBootstrap, `"healthy": true`)
}

func TestDedicatedControllerOutlivesItsIdentity(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := newDedicatedSite(t, 1)
	n := s.Controllers[0]
	must(t, (&devcluster.Cluster{Nodes: s.Controllers}).Start(t.Context()))
	must(t, errors.Join(n.Stop(), os.Remove(filepath.Join(n.DataDir, "ringlog.properties"))))
	s.onHost(s.advised(n, "disk identify")...)
	must(t, n.Start(t.Context()))
}

func TestMemberKeepsItsSoleReplicaWithoutIdentityAndMetadata(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t)
	s.run("topic create orders -p 3 --replication-factor 1", "")
	s.fill("orders", 30, 1)
	n := s.Nodes[0]
	n.Kill()
	must(t, errors.Join(os.Remove(filepath.Join(n.DataDir, "ringlog.properties")), os.Remove(filepath.Join(n.DataDir, "metadata.db"))))
	identify := s.advised(n, "disk identify")
	identify[slices.Index(identify, "FILE")] = filepath.Join(s.Nodes[1].DataDir, "metadata.db")
	asOtherNode := slices.Clone(identify)
	asOtherNode[slices.Index(identify, "--node-id")+1] = fmt.Sprint(s.Nodes[2].ID)
	s.failsOnHost(asOtherNode, "are those of node")
	s.onHost(identify...)
	s.onHost(s.advised(n, "cluster recover --join")...)
	must(t, n.Start(t.Context()))
	s.eventually("cluster status --json", `"healthy": true`)
	s.expectRecords("orders", 30)
}
