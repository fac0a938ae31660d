package opstest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// onHost runs a command that needs no broker.
func (s *site) onHost(arguments ...string) string {
	s.t.Helper()
	output, err := s.exec(append([]string{ringlogtest.Binary(s.t)}, arguments...))
	if err != nil {
		s.t.Fatalf("%s: %v: %s", arguments, err, output)
	}
	return output
}

// replaceMetadataDisk kills a node and marks an empty directory in the place of its first disk.
func (s *site) replaceMetadataDisk(n *devcluster.Node) (mount func()) {
	s.t.Helper()
	n.Kill()
	must(s.t, errors.Join(os.Rename(n.DataDir, n.DataDir+".lost"), os.Mkdir(n.DataDir, 0o700)))
	s.fails(n.Argv, "run ringlog disk replace "+n.DataDir)
	s.block("disks.md#the-metadata-disk", n).run("")
	return func() { must(s.t, errors.Join(os.RemoveAll(n.DataDir), os.Rename(n.DataDir+".lost", n.DataDir))) }
}

// giveUpCluster adds the setting without which a node does not start, as its error states it.
func (s *site) giveUpCluster(n *devcluster.Node) {
	s.t.Helper()
	output, err := s.exec(n.Argv)
	setting := regexp.MustCompile(`ringlog\.lost\.cluster\.id=\S+`).FindString(output)
	if err == nil || setting == "" {
		s.t.Fatalf("%v: %s", err, output)
	}
	n.Argv = argvWith(n, setting)
}

func TestRunbookLogsOutliveTheOnlyMetadata(t *testing.T) {
	t.Parallel()
	for name, cluster := range map[string]bool{"standalone": false, "cluster": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, n, dirs := newBrokerWithDisks(t, 2, cluster)
			s.run("topic create orders -p 1", "")
			s.run("disk move orders --to "+dirs[1], "")
			s.fill("orders", 1, 1)

			mount := s.replaceMetadataDisk(n)
			if cluster {
				s.giveUpCluster(n)
			}
			must(t, n.Start(t.Context()))
			s.awaitRemedy("logs-unlisted", "")
			s.adoptAndWrite("orders")
			s.expectRecords("orders", 2)
			s.run("cluster status", "")

			n.Kill() // the disk was only unmounted
			mount()
			s.fails(n.Argv, "run ringlog disk accept "+dirs[1])
			s.onHost("disk", "accept", dirs[1])
			must(t, n.Start(t.Context()))
			s.expectRecords("orders", 2)
		})
	}
}

func TestNodeKeepsItsReplicasWithoutItsMetadataDisk(t *testing.T) {
	t.Parallel()
	s := newSite(t, "ringlog.disk.free.min.bytes=0")
	n := s.Nodes[0]
	dirs := []string{n.DataDir, n.DataDir + "b"}
	setDisks(n, dirs...)
	must(t, s.Start(t.Context()))
	s.createOn("kept", n.ID)
	s.createOn("lost", n.ID)
	s.createOn("deleted", n.ID)
	s.createOn("replicated", n.ID, s.Nodes[1].ID)
	for topic, dir := range map[string]string{"kept": dirs[1], "deleted": dirs[1], "lost": dirs[0], "replicated": dirs[0]} {
		s.run(fmt.Sprintf("disk move %s --to %s --broker %d", topic, dir, n.ID), "")
		s.fill(topic, 10, 1)
	}

	s.replaceMetadataDisk(n)
	s.run("topic delete deleted --yes", "")
	s.fails([]string{n.Argv[0], "serve", "--node-id", fmt.Sprint(n.ID), "--data-dir", strings.Join(dirs, ","), "--kafka-addr", n.Kafka, "--admin-addr", "off"}, "belongs to a cluster")
	must(t, n.Start(t.Context()))
	s.expectRecords("kept", 10)
	s.expectRecords("replicated", 10)
	s.fails(s.argv("cluster status"), "1 missing or corrupt log(s)") // the lost one is not created again
	s.run("topic delete lost --yes", "")
	s.awaitRemedy("logs-unlisted", "") // nothing shows any more that the log and its deletion are from one history
	s.run("cluster logs drop deleted --yes", "")
	s.awaitCommand("health", func(context.Context) error {
		_, err := s.exec(s.argv("cluster status"))
		return err
	})
}

func TestOutdatedLogStaysOfflineWithoutTheMetadataDisk(t *testing.T) {
	t.Parallel()
	s := newSite(t, "ringlog.disk.free.min.bytes=0")
	n := s.Nodes[0]
	first, second := n.DataDir, n.DataDir+"b"
	setDisks(n, first, second)
	must(t, s.Start(t.Context()))
	s.createOn("orders", n.ID)
	s.run(fmt.Sprintf("disk move orders --to %s --broker %d", second, n.ID), "")
	s.fill("orders", 3, 1)
	n.Pause()
	must(t, os.CopyFS(second+".snapshot", os.DirFS(second)))
	n.Resume()
	s.run(fmt.Sprintf("disk move orders --to %s --broker %d", first, n.ID), "")
	s.fill("orders", 3, 1)
	n.Kill()
	must(t, errors.Join(os.RemoveAll(second), os.Rename(second+".snapshot", second)))
	s.replaceMetadataDisk(n)
	must(t, n.Start(t.Context()))
	s.awaitRemedy("logs-withheld", "disk accept "+second)
	must(t, n.Stop())
	s.onHost("disk", "accept", second)
	must(t, n.Start(t.Context()))
	s.expectRecords("orders", 3)
}

func TestOutdatedLogIsNotAdopted(t *testing.T) {
	testenv.SoakOnly(t)
	for name, restoredLater := range map[string]bool{"restored before the replacement": false, "restored after it": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, n, dirs := newBrokerWithDisks(t, 3, false)
			s.run("topic create orders -p 1", "")
			s.run("disk move orders --to "+dirs[1], "")
			s.fill("orders", 3, 1)
			must(t, errors.Join(n.Stop(), os.CopyFS(dirs[1]+".snapshot", os.DirFS(dirs[1])), n.Start(t.Context())))
			s.run("disk move orders --to "+dirs[0], "")
			s.fill("orders", 3, 1)
			s.replaceMetadataDisk(n)
			if restoredLater {
				must(t, errors.Join(n.Start(t.Context()), n.Stop()))
			}
			must(t, errors.Join(os.RemoveAll(dirs[1]), os.Rename(dirs[1]+".snapshot", dirs[1])))
			for range 2 {
				must(t, n.Start(t.Context()))
				s.run("cluster logs list", "may be outdated")
				s.fails(s.argv("cluster logs adopt orders"), "ringlog disk accept "+dirs[1])
				must(t, n.Stop())
			}
			if restoredLater {
				must(t, n.Start(t.Context()))
				s.run("cluster logs drop orders --yes", "Deleted 1 log")
				s.eventually("cluster status", "healthy")
				return
			}
			s.onHost("disk", "accept", dirs[1])
			must(t, n.Start(t.Context()))
			s.run("cluster logs adopt orders", "")
			must(t, errors.Join(n.Stop(), n.Start(t.Context())))
			s.expectRecords("orders", 3)
		})
	}
}

func TestAdoptionWaitsForAnOfflineDisk(t *testing.T) {
	t.Parallel()
	s, n, dirs := newBrokerWithDisks(t, 3, false)
	s.createTopic("orders", 1)
	s.run("disk move orders --to "+dirs[1], "")
	s.fill("orders", 3, 1)
	s.replaceMetadataDisk(n)
	must(t, errors.Join(n.Start(t.Context()), n.Stop(), os.Rename(dirs[2], dirs[2]+".unmounted"), n.Start(t.Context())))
	s.fails(s.argv("cluster logs adopt orders"), "have an offline disk")
}

func TestUnlistedLogOnTwoDisks(t *testing.T) {
	t.Parallel()
	for name, recorded := range map[string]bool{"its move is recorded": true, "only a doubt is": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, n, dirs := newBrokerWithDisks(t, 2, false)
			s.createTopic("orders", 1)
			s.run("disk move orders --to "+dirs[0], "")
			s.run("disk move orders --to "+dirs[1], "")
			s.fill("orders", 3, 1)
			s.replaceMetadataDisk(n)
			must(t, errors.Join(n.Start(t.Context()), n.Stop()))
			current := filepath.Dir(segmentFiles(t, "orders", dirs[1])[0])
			other := filepath.Join(dirs[0], "logs", filepath.Base(current))
			must(t, os.CopyFS(other, os.DirFS(current)))
			want := "move " + other + ", which was not"
			if !recorded {
				want = other + " and " + current
				for _, dir := range dirs {
					path := filepath.Join(dir, "ringlog.locations")
					text, err := os.ReadFile(path)
					must(t, errors.Join(err, os.WriteFile(path, regexp.MustCompile(`\d+ known`).ReplaceAll(text, []byte("0 doubted")), 0o600)))
				}
			}
			must(t, n.Start(t.Context()))
			s.run("cluster logs list", "on several disks")
			s.run("cluster logs adopt orders", "offline or still opening")
			s.awaitRemedy("logs-withheld", want)
		})
	}
}

func TestInterruptedMoveIsReportedWithoutItsMetadata(t *testing.T) {
	t.Parallel()
	s, n, dirs := newBrokerWithDisks(t, 2, false)
	s.createTopic("orders", 1)
	s.run("disk move orders --to "+dirs[1], "")
	s.fill("orders", 3, 1)
	must(t, n.Stop())
	logs, err := filepath.Glob(filepath.Join(dirs[1], "logs", strings.Repeat("?", 32)))
	must(t, err)
	moved := logs[0] + ".0123456789abcdef.moved"
	must(t, os.Rename(logs[0], moved))
	s.replaceMetadataDisk(n)
	must(t, n.Start(t.Context()))
	s.awaitRemedy("logs-withheld", "rename that directory to "+filepath.Base(logs[0]))
	must(t, n.Stop())
	must(t, os.Rename(moved, logs[0]))
	must(t, n.Start(t.Context()))
	s.run("cluster logs adopt orders", "gets 1 partition.")
	s.expectRecords("orders", 3)

	s.run("disk move orders --to "+dirs[0], "")
	must(t, n.Stop())
	must(t, os.Rename(dirs[0], dirs[0]+".aside"))
	if output := s.onHost("dump", "--data-dir", dirs[0]+".aside"); !strings.Contains(output, "orders-0") {
		t.Errorf("the replacement disk cannot be read at another path:\n%s", output)
	}
}

func TestAdoptedLogTakesNoNewRecordForADuplicate(t *testing.T) {
	t.Parallel()
	for name, archive := range map[string]string{"current": "", "level 1": "../releasetest/testdata/616ddf1/stopped.tar.gz"} {
		t.Run(name, func(t *testing.T) {
			if archive == "" {
				testenv.SoakOnly(t) // the level 1 case and TestProducerIDsAreNewAlsoWithOlderMetadata in package server cover this
			}
			t.Parallel()
			s, n, dirs := newBrokerWithDisks(t, 1, false)
			must(t, n.Stop())
			if archive != "" {
				must(t, errors.Join(os.RemoveAll(dirs[0]), os.Mkdir(dirs[0], 0o700), exec.Command("tar", "-xzof", archive, "-C", dirs[0]).Run()))
			}
			metadata := filepath.Join(dirs[0], "metadata.db")
			old, err := os.ReadFile(metadata)
			must(t, errors.Join(err, n.Start(t.Context())))
			s.run("topic create late -p 1", "")
			s.fill("late", 1, 1)
			must(t, errors.Join(n.Stop(), os.WriteFile(metadata, old, 0o600), n.Start(t.Context())))
			s.adoptAndWrite("late")
			s.expectRecords("late", 2)
		})
	}
}

// adoptAndWrite writes a record with a producer that gets its id before the producers of the adopted log are known.
func (s *site) adoptAndWrite(topic string) {
	s.t.Helper()
	client := s.client()
	_, _, err := client.ProducerID(s.t.Context())
	must(s.t, err)
	s.run("cluster logs adopt "+topic, "")
	must(s.t, client.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic}).FirstErr())
}
