package replication

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/record"
)

// Restored metadata can issue a leader epoch twice, so equal epochs do not prove equal records. A follower outside the
// ISR therefore sends a fingerprint of its last record when it opens a cursor, and the leader compares it with its own.
// Members of the ISR have not restarted since they were compared, so a failover reads nothing.

const (
	// fingerprintReadsMax bounds the batches that are in memory for fingerprints.
	fingerprintReadsMax = 32
	// fingerprintRecordBytesMax is the size above which a record's value is left out.
	fingerprintRecordBytesMax = 1 << 20
)

// fingerprint has the checksums of a record and of its batch, each plus one. It is zero if the record was deleted or
// cannot be read. Replicas compact separately, so equal records can be in different batches.
type fingerprint struct{ batch, record int64 }

func batchChecksum(batch record.Batch) int64 { return int64(batch.CRC()) + 1 }

// fingerprintOf returns the fingerprint of the record at offset. batch may be nil.
func fingerprintOf(batch record.Batch, offset int64) fingerprint {
	if batch == nil {
		return fingerprint{}
	}
	var reader record.Reader
	defer reader.Close()
	for reader.Reset(batch); ; {
		size, ok := reader.NextWithin(fingerprintRecordBytesMax)
		if !ok {
			return fingerprint{}
		}
		if r := reader.Record(); r.Offset == offset {
			sum := crc32.Checksum(binary.BigEndian.AppendUint64(nil, uint64(r.Timestamp)), castagnoli)
			if size <= fingerprintRecordBytesMax {
				sum = crc32.Update(crc32.Update(sum, castagnoli, r.Key), castagnoli, r.Value)
			}
			return fingerprint{batchChecksum(batch), int64(sum) + 1}
		}
	}
}

// contradicts reports whether batch, which may be nil, has another record at offset.
func (f fingerprint) contradicts(batch record.Batch, offset int64) bool {
	if batch == nil || batchChecksum(batch) == f.batch {
		return false
	}
	other := fingerprintOf(batch, offset)
	return other.record != 0 && other.record != f.record
}

// batchRead is a request for the batch that holds an offset.
type batchRead struct {
	log    *engine.Log
	offset int64
	wanted func() bool
	// done runs on the Node if the batch is still wanted. It gets nil if the read failed.
	done func(record.Batch)
}

// startBatchReads starts the queued reads that the limit allows.
func (n *Node) startBatchReads() {
	for ; len(n.batchReads) > 0 && n.batchesReading < fingerprintReadsMax; n.batchReads = n.batchReads[1:] {
		r := n.batchReads[0]
		if n.batchReads[0] = (batchRead{}); !r.wanted() {
			continue
		}
		n.batchesReading++
		part := engine.ReadPart{Log: r.log, Offset: r.offset, BytesMax: 1, Bound: engine.BoundNext}
		n.options.Engine.Read(&engine.Read{Parts: []engine.ReadPart{part}, BytesMax: 1, Aside: true, Done: func(read *engine.Read) {
			var batch record.Batch
			if part := &read.Parts[0]; part.Err == nil && part.Bytes > 0 {
				batch = slices.Clone(part.Batches[0][:record.Batch(part.Batches[0]).SizeBytes()])
			}
			n.post(eventFunc(func() {
				read.Release()
				if n.batchesReading--; r.wanted() {
					r.done(batch)
				}
			}))
		}})
	}
}

// openCompared opens the cursor, outside the ISR after it has read the last record.
func (f *follower) openCompared() {
	p := f.p
	n, last := p.node, p.state.Next-1
	switch {
	case f.reading:
	case last < p.state.Start || slices.Contains(p.meta.ISR, n.options.NodeID) || !n.image.Finalized(meta.FeatureReviewedReplicas):
		f.open(fingerprint{})
	default:
		f.reading = true
		n.batchReads = append(n.batchReads, batchRead{p.log, last, func() bool { return p.follower == f }, func(batch record.Batch) {
			f.open(fingerprintOf(batch, last))
		}})
	}
}

// compare holds a new feed back until the leader has compared the follower's last record with its own.
func (f *feed) compare(theirs fingerprint) {
	p, last := f.leader.p, f.next-1
	f.comparing = true
	p.node.batchReads = append(p.node.batchReads, batchRead{p.log, last, func() bool { return !f.closed() }, func(batch record.Batch) {
		if f.comparing = false; theirs.contradicts(batch, last) {
			f.link.queue(entry{kind: kindDiffers, cursor: f.cursor})
			f.close()
			return
		}
		f.start()
	}})
}

// disputeLastEpoch reports that the leader has other records under the log's last epoch. Once they are set aside, the
// next cursor compares the epoch before.
func (p *partition) disputeLastEpoch() {
	s := &p.state
	if len(s.Epochs) > 0 {
		from := s.Epochs[len(s.Epochs)-1].Start
		if n := p.node; n.now >= p.complainAt {
			p.complainAt = n.now + faultRetry
			n.options.Logger.Error("the leader has other records under the same leader epoch", "topic", p.topic, "partition", p.key.id,
				"broker", p.meta.Leader, "from", from, "to", s.Next-1, "remedy", "run ringlog cluster status")
		}
		p.dispute(from, s.Next)
	}
	p.backoff = retryMax
	p.retry()
}
