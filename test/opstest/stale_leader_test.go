package opstest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/testenv"
)

// startStaleSite starts three brokers whose quorum outlives them, with the topic orders on brokers 1, 2 and 3.
func startStaleSite(t *testing.T, topicFlags string) *restoreSite {
	t.Parallel()
	s := &restoreSite{site: &site{t: t, Cluster: newCluster(t, devcluster.Options{Nodes: 3, Controllers: testenv.Volume(1, 3),
		Settings: []string{"broker.session.timeout.ms=3000", "offsets.topic.num.partitions=2"}})}}
	must(t, s.Start(t.Context()))
	s.run("topic create orders -p 1 "+topicFlags, "")
	s.writeMany(100)
	s.eventually("cluster status", "is healthy")
	return s
}

func (s *restoreSite) writeMany(count int) {
	var records []*kgo.Record
	for range count {
		s.written = append(s.written, fmt.Sprintf("%04d", len(s.written)))
		records = append(records, kgo.StringRecord(s.written[len(s.written)-1]))
	}
	must(s.t, s.client(kgo.DefaultProduceTopic("orders")).ProduceSync(s.t.Context(), records...).FirstErr())
}

// killBrokers kills the brokers so that the third is the last member of the ISR.
func (s *restoreSite) killBrokers() {
	must(s.t, s.AwaitInSync(s.t.Context())) // a slow snapshot gets the third fenced
	s.Nodes[0].Kill()
	s.Nodes[1].Kill()
	s.only(s.Nodes[2]).eventually("cluster status", "broker 1 is fenced; broker 2 is fenced")
	s.Nodes[2].Kill()
}

func TestAcknowledgedRecordsBeatAWriteToARestoredLeader(t *testing.T) {
	s := startStaleSite(t, "")
	stale := s.Nodes[2]
	restore := s.snapshot(stale)
	s.writeMany(100)
	s.killBrokers()
	restore()
	must(t, stale.Start(t.Context()))
	client := s.only(stale).client(kgo.DefaultProduceTopic("orders"), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.RecordDeliveryTimeout(devcluster.Timeout))
	must(t, client.ProduceSync(t.Context(), kgo.StringRecord("alone")).FirstErr())
	must(t, (&devcluster.Cluster{Nodes: s.Nodes[:2]}).Start(t.Context()))
	must(t, s.AwaitInSync(t.Context()))
	if got := strings.Fields(s.run("consume orders --until end", "")); !slices.Equal(got, s.written) {
		t.Fatalf("%d of %d records are served, ending with %q", len(got), len(s.written), got[max(len(got), 1)-1:])
	}
	s.eventually("cluster status --json", "records-salvaged")
	s.fails(s.argv("cluster status"), "unhealthy")
	if exported := s.run("salvage export --all", "alone"); strings.Count(exported, `"offset"`) != 1 {
		t.Errorf("set aside: %s", exported)
	}
	s.run("salvage drop --all --execute", "")
	s.expect(s.written)
}

func TestLongestRelaxedLogLeadsAfterAllAreKilled(t *testing.T) {
	testenv.SoakOnly(t) // TestLongestRelaxedLogLeads in package replication covers this in simulated time
	s := startStaleSite(t, "-c flush.messages=1000")
	stale := s.Nodes[2]
	restore := s.snapshot(stale)
	s.writeMany(4900)
	s.killBrokers()
	restore()
	s.startLed(s.Nodes[:2]...)
	must(t, stale.Start(t.Context()))
	s.expect(s.written)
}
