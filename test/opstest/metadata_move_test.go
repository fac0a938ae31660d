package opstest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// expectDoctor runs doctor with a node's settings.
func (s *site) expectDoctor(argv []string, want string) {
	s.t.Helper()
	if output, _ := s.exec(append([]string{argv[0], "doctor"}, argv[2:]...)); !strings.Contains(output, want) {
		s.t.Fatalf("doctor: want %q in:\n%s", want, output)
	}
}

func TestDiskWithTheMetadataIsDrainedAndRemoved(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name              string
		cluster, separate bool
	}{{"standalone", false, false}, {"standalone, separate directory", false, true}, {"cluster", true, false}} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			var s *site
			if c.name != "standalone" {
				testenv.SoakOnly(t)
			}
			if c.cluster {
				s = newSite(t, "ringlog.disk.free.min.bytes=0")
				setDisks(s.Nodes[0], s.Nodes[0].DataDir, s.Nodes[0].DataDir+"b")
				must(t, s.Start(t.Context()))
			} else {
				s, _, _ = newBrokerWithDisks(t, 2, false)
			}
			n := s.Nodes[0]
			old, kept, target := n.DataDir, n.DataDir+"b", n.DataDir+"b"
			if c.separate {
				target = n.DataDir + "m"
			}
			s.createTopic("orders", 4)
			s.fill("orders", 8, 1)
			drained := s.run(fmt.Sprint("disk drain ", old, " --broker ", n.ID), "")
			must(t, n.Stop())
			n.Argv = argvWith(n, "metadata.log.dir="+target)
			if c.separate { // all in one restart
				setDisks(n, kept)
			}
			doctor := argvWith(n)
			must(t, n.Start(t.Context()))
			n.Kill()

			setDisks(n, kept)
			must(t, os.Rename(old, old+".removed"))
			must(t, n.Start(t.Context()))
			if c.cluster { // the quorum now needs this node's vote
				must(t, s.AwaitInSync(t.Context()))
				must(t, s.Nodes[1].Stop())
			} else {
				s.run("cluster status", "healthy")
			}
			s.run("topic create other --replication-factor 1", "")
			s.fill("orders", 8, 1)
			s.expectRecords("orders", 16)
			if !strings.Contains(drained, "metadata.log.dir to another directory") {
				t.Errorf("drain: %s", drained)
			}

			must(t, errors.Join(n.Stop(), os.Rename(old+".removed", old)))
			n.Argv = append(doctor, "--set", "metadata.log.dir="+old)
			s.expectDoctor(n.Argv, "moves the metadata from "+target+" to "+old)
			must(t, os.Rename(target, target+".unmounted"))
			s.expectDoctor(n.Argv, "was in "+target)
			s.fails(n.Argv, "was in "+target)
		})
	}
}

func TestControllerMovesItsMetadata(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	c, err := devcluster.New(devcluster.Options{Binary: ringlogtest.Binary(t), Dir: ringlogtest.KeptOnFailure(t), Nodes: 1, Controllers: 1,
		BasePort: ringlogtest.ClusterPorts(t), Settings: []string{"ringlog.journal.bytes=4MiB"}})
	must(t, err)
	t.Cleanup(c.Kill)
	must(t, c.Start(t.Context()))
	s, n := &site{Cluster: c, t: t}, c.Controllers[0]
	s.run("topic create before", "")
	old, target, unset := n.DataDir, n.DataDir+"m", argvWith(n)
	moved := argvWith(n, "metadata.log.dir="+target)
	restart := func(argv []string, dir, topic string) {
		t.Helper()
		n.Kill()
		n.Argv = argv
		must(t, n.Start(t.Context()))
		s.eventually("topic create "+topic, topic)
		s.run("topic list", "before")
		if found, _ := filepath.Glob(old + "*/metadata.db"); len(found) != 1 || filepath.Dir(found[0]) != dir {
			t.Fatalf("the metadata is in %v, want %s", found, dir)
		}
	}
	restart(moved, target, "moved")

	must(t, errors.Join(n.Stop(), os.Rename(target, target+".unmounted"), os.Mkdir(target, 0o700)))
	for _, argv := range [][]string{moved, unset} { // as the only voter, it would found another cluster
		s.fails(argv, "was in "+target)
	}
	must(t, errors.Join(os.Remove(target), os.Rename(target+".unmounted", target)))
	restart(unset, old, "back")
	restart(moved, target, "again")
	must(t, os.RemoveAll(old))
	restart(moved, target, "without")
}
