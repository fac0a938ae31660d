package opstest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/drill/devcluster"
	"ringlog/internal/testkit/ringlogtest"
)

// replaceMetadataDisk kills a node and marks an empty directory in the place of its first disk.
func (s *site) replaceMetadataDisk(n *devcluster.Node) (mount func()) {
	s.t.Helper()
	n.Kill()
	must(s.t, errors.Join(os.Rename(n.DataDir, n.DataDir+".lost"), os.Mkdir(n.DataDir, 0o700)))
	s.fails(n.Argv, "run ringlog disk replace "+n.DataDir)
	if output, err := s.exec([]string{ringlogtest.Binary(s.t), "disk", "replace", n.DataDir}); err != nil {
		s.t.Fatalf("disk replace: %v: %s", err, output)
	}
	return func() { must(s.t, errors.Join(os.RemoveAll(n.DataDir), os.Rename(n.DataDir+".lost", n.DataDir))) }
}

func TestLogsOutliveTheOnlyMetadata(t *testing.T) {
	for name, cluster := range map[string]bool{"standalone": false, "cluster": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, n, dirs := newBrokerWithDisks(t, 2, cluster)
			s.run("topic create orders -p 1", "")
			s.run("disk move orders --to "+dirs[1], "")
			s.fill("orders", 1, 1)

			mount := s.replaceMetadataDisk(n)
			must(t, n.Start(t.Context()))
			s.awaitRemedy("logs-unlisted", "")
			client := s.client() // it gets its producer id before the log's producers are known
			_, _, err := client.ProducerID(t.Context())
			must(t, err)
			s.run("cluster logs adopt orders", "")
			must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
			s.expectRecords("orders", 2)
			s.run("cluster status", "")

			n.Kill() // the disk was only unmounted
			mount()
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
	s.createOn("replicated", n.ID, s.Nodes[1].ID)
	for topic, dir := range map[string]string{"kept": dirs[1], "lost": dirs[0], "replicated": dirs[0]} {
		s.run(fmt.Sprintf("disk move %s --to %s --broker %d", topic, dir, n.ID), "")
		s.fill(topic, 10, 1)
	}

	s.replaceMetadataDisk(n)
	must(t, n.Start(t.Context()))
	s.expectRecords("kept", 10)
	s.expectRecords("replicated", 10)
	s.fails(s.argv("cluster status"), "1 log(s) that reject appends") // the lost one is not created again
	s.run("topic delete lost --yes", "")
	must(t, devcluster.Await(t.Context(), "health", func(context.Context) error {
		_, err := s.exec(s.argv("cluster status"))
		return err
	}))
}
