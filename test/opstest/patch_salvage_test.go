package opstest

import (
	"encoding/binary"
	"hash/crc32"
	"os"
	"strings"
	"testing"

	"ringlog/internal/adminwire"
	"ringlog/test/kit/testenv"
)

func TestPatchSetsAsideIntactBatchesWithOtherRecords(t *testing.T) {
	testenv.SoakOnly(t) // TestPatchWaitsUntilAnIntactBatchIsSetAside and TestPatchAcceptsOnlyExplainedDifferences in package broker cover this
	t.Parallel()
	s := startSite(t)
	topics := []string{"differs", "equal"}
	for _, topic := range topics {
		s.run("topic create "+topic+" -p 1", "")
		s.produceBatches(s.client(), topic, 8, 8)
	}
	must(t, s.AwaitInSync(t.Context()))
	must(t, s.Stop())
	for _, topic := range topics {
		for _, b := range storedBatches(t, segmentFiles(t, topic, s.Nodes[0].DataDir))[3:5] {
			b.mislabel(t, 77, topic == "differs")
		}
	}
	must(t, s.Start(t.Context()))
	for _, topic := range topics { // a read finds the batches
		s.assign(topic, int32(s.Nodes[0].ID), int32(s.Nodes[1].ID), int32(s.Nodes[2].ID))
		must(t, s.AwaitInSync(t.Context()))
		s.eventually("cluster elect "+topic, "")
		s.eventually("consume "+topic+" --until end --json", `"offset":79,`)
	}
	s.awaitTotal("ringlog_engine_repaired_ranges_total", 2)
	if list := s.run("salvage list", "differs"); strings.Contains(list, "equal") {
		t.Errorf("batches with the same content were set aside:\n%s", list)
	}
	s.awaitRemedy("records-salvaged", "salvage")
}

// mislabel stores the batch with another epoch and, if differs is set, with other timestamps under a valid checksum.
func (b storedBatch) mislabel(t *testing.T, epoch int32, differs bool) {
	const crcAt, checkedFrom, inBaseTimestamp = 17, 21, 34
	if b.SetLeaderEpoch(epoch); differs {
		b.Batch[inBaseTimestamp] ^= 1
		binary.BigEndian.PutUint32(b.Batch[crcAt:], crc32.Checksum(b.Batch[checkedFrom:], crc32.MakeTable(crc32.Castagnoli)))
	}
	file, err := os.OpenFile(b.file, os.O_WRONLY, 0)
	must(t, err)
	_, err = file.WriteAt(b.Batch, b.position)
	must(t, err)
	must(t, file.Close())
}

// The mislabeled batches are in one range with a lost one, so only accept-gap can patch them.
func TestAcceptGapSetsAsideIntactBatchesThatItPatches(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.createTopic("orders", 1)
	s.produceBatches(s.client(), "orders", 8, 8)
	s.assign("orders", int32(s.Nodes[0].ID), int32(s.Nodes[1].ID), int32(s.Nodes[2].ID))
	must(t, s.AwaitInSync(t.Context()))
	must(t, s.Stop())
	batches := storedBatches(t, segmentFiles(t, "orders", s.Nodes[0].DataDir))
	for _, b := range batches[4:6] {
		b.mislabel(t, 77, true)
	}
	var lost adminwire.Span
	for _, n := range s.Nodes {
		lost = flipBit(t, "orders", batches[3].BaseOffset(), n.DataDir)
	}
	must(t, s.Start(t.Context()))
	must(t, s.AwaitInSync(t.Context()))
	s.eventually("cluster elect orders", "")
	s.failsAtTimeout("consume orders --until end", "partition 0")
	s.acceptAsAdvised("orders", adminwire.Spans{lost})
	s.run("salvage list", "divergence")
	s.expectEqualReplicas("orders")
}

func TestReassignmentSetsAsideAMislabeledBatchThatWasNeverRead(t *testing.T) {
	testenv.SoakOnly(t) // TestReassignedClosedLogKeepsAnIntactBatchOfAnotherEpoch in package broker covers this
	t.Parallel()
	s := startSite(t)
	first, second, leaving := s.Nodes[0], s.Nodes[1], s.Nodes[2]
	s.run("topic create orders -p 1 --config segment.bytes=1048576", "")
	s.produceBatches(s.client(), "orders", 40, 10_000)
	must(t, s.AwaitInSync(t.Context()))
	must(t, leaving.Stop())
	for _, b := range storedBatches(t, segmentFiles(t, "orders", leaving.DataDir))[3:5] { // startup reads only the last segment
		b.mislabel(t, 77, true)
	}
	must(t, leaving.Start(t.Context()))
	must(t, s.AwaitInSync(t.Context()))
	s.assign("orders", first.ID, second.ID)
	s.eventually("salvage list", "removed-replica")
}
