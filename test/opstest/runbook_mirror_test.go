package opstest

import (
	"fmt"
	"slices"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/testenv"
)

// startRegion starts a cluster of one broker, and returns replacements for two host names with the prefix.
func startRegion(t *testing.T, prefix string) (s *site, n *devcluster.Node, hosts []string) {
	s, n, _ = newBrokerWithDisks(t, 1, true)
	return s, n, hostNames(prefix, []*devcluster.Node{n, n})
}

// awaitRecord waits until orders has a record at an offset.
func (s *site) awaitRecord(offset int) {
	s.t.Helper()
	s.eventually("topic describe orders --json", fmt.Sprint(`"high_watermark": `, offset+1))
}

// A Ringlog broker stands in for Kafka.
func TestRunbookMigrate(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	source, _, _ := startRegion(t, "kafka")
	s, _, _ := newBrokerWithDisks(t, 1, false)
	source.seedOrders()
	s.run("mirror create kafka --topics .* --source "+source.Nodes[0].Kafka, "kafka")
	s.eventually("mirror status kafka", "orders")
	source.fill("orders", 3, 1)
	s.run("mirror promote kafka", "")
	s.fill("orders", 3, 1)
	s.run("mirror promote kafka", "")
	s.run("mirror delete kafka", "")
	s.expectRecords("orders", 36)
	s.run("group describe billing --json", `"committed": 7`)
}

func TestRunbookFailOverAndBack(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	const copied = 81234 // as on the page
	east, e, eastHosts := startRegion(t, "east")
	west, w, westHosts := startRegion(t, "west")
	hosts := slices.Concat(eastHosts, westHosts)
	east.run("topic create orders -p 1", "")
	east.fill("orders", copied, 1)
	east.run("group reset billing --topic orders --to 7 --execute", "")
	west.block("region-failover.md#prepare", w, hosts...).run("east")
	west.awaitRecord(copied - 1)
	west.eventually("group describe billing --json", `"committed": 7`)
	must(t, w.Stop())
	east.fill("orders", 3, 1)
	e.Kill()
	must(t, w.Start(t.Context()))
	west.block("region-failover.md#fail-over", w, hosts...).run(fmt.Sprint(copied))
	west.fill("orders", 5, 1)
	west.run("group reset billing --topic orders --to 9 --execute", "")

	must(t, e.Start(t.Context()))
	east.block("region-failover.md#fail-back", e, hosts...).run("").expectLines("orders-0.lost", 3)
	east.block("region-failover.md#fail-back/2", e, hosts...).run("orders").run("west")
	east.run("mirror promote west", "")
	east.fill("orders", 1, 1)
	east.expectRecords("orders", copied+6)
	east.run("group describe billing --json", `"committed": 9`)

	west.run("mirror delete east", "")
	west.run("topic delete orders --yes", "")
	west.block("region-failover.md#prepare", w, hosts...).run("east")
	west.awaitRecord(copied + 5)
}
