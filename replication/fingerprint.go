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
// If either has deleted, compacted or quarantined that record, they search that epoch for one that both have: each in
// turn names its next record. Members of the ISR have not restarted since they were compared, so a failover reads nothing.

const (
	// fingerprintReadsMax bounds the batches that are in memory for fingerprints.
	fingerprintReadsMax = 32
	// fingerprintRecordBytesMax is the size above which a record's value is left out.
	fingerprintRecordBytesMax = 1 << 20
	// searchStepsMax bounds the offsets that one search for a common record tries.
	searchStepsMax = 64
)

// fingerprint has the checksums of a record and of its batch, each plus one. Replicas compact separately, so equal
// records can be in different batches.
type fingerprint struct{ batch, record int64 }

func batchChecksum(batch record.Batch) int64 { return int64(batch.CRC()) + 1 }

// firstFrom returns the first record of batch at or above offset. If there is none, it returns the offset after the
// batch and a zero fingerprint. The marker of a gap counts as none: a restored replica has the original record there.
func firstFrom(batch record.Batch, offset int64) (int64, fingerprint) {
	var reader record.Reader
	defer reader.Close()
	for reader.Reset(batch); ; {
		size, ok := reader.NextWithin(fingerprintRecordBytesMax)
		if !ok || batch.Control() && batch.BaseSequence() < record.NoSequence {
			return max(batch.LastOffset(), offset) + 1, fingerprint{}
		}
		if r := reader.Record(); r.Offset >= offset {
			sum := crc32.Checksum(binary.BigEndian.AppendUint64(nil, uint64(r.Timestamp)), castagnoli)
			if size <= fingerprintRecordBytesMax {
				sum = crc32.Update(crc32.Update(sum, castagnoli, r.Key), castagnoli, r.Value)
			}
			return r.Offset, fingerprint{batchChecksum(batch), int64(sum) + 1}
		}
	}
}

// sample is firstFrom for the result of a batchRead. After a failed read it skips what is deleted or quarantined.
func (p *partition) sample(batch record.Batch, offset int64) (int64, fingerprint) {
	if batch != nil {
		return firstFrom(batch, offset)
	}
	next := max(offset+1, p.log.State().Start)
	for _, damaged := range p.log.Quarantined() {
		if damaged.From <= offset && offset < damaged.To {
			next = max(next, damaged.To)
		}
	}
	return next, fingerprint{}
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
	for ; len(n.batchReads) > 0 && n.batchesReading*n.team.size < fingerprintReadsMax; n.batchReads = n.batchReads[1:] {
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

// search is a follower's progress in finding a record that the leader has too. The zero value stands for its last one.
type search struct {
	steps  int
	offset int64
	// doubtedBelow is the epoch below which the leader's log may be from another history, or 0.
	doubtedBelow int32
}

// skipTo moves the search to the first offset at which the other side may have a record. After the last record it
// starts over at the beginning of the epoch.
func (s *search) skipTo(offset int64, log *engine.LogState) {
	if s.steps++; s.steps == 1 {
		_, offset = log.Epochs.End(log.Epochs.Last()-1, log.Next)
	}
	s.offset = max(offset, log.Start)
}

// openCompared opens the cursor, outside the ISR after it has read a record to compare.
func (f *follower) openCompared() {
	p, offset := f.p, f.search.offset
	if f.search.steps == 0 {
		offset = p.state.Next - 1
	}
	switch n := p.node; {
	case f.reading:
	case p.state.Epochs.Last() < 0 || slices.Contains(p.meta.ISR, n.options.NodeID):
		f.open(0, fingerprint{})
	case offset >= p.state.Start && offset < p.state.Next && f.search.steps < searchStepsMax:
		f.reading = true
		n.batchReads = append(n.batchReads, batchRead{p.log, offset, func() bool { return p.follower == f }, func(batch record.Batch) {
			at, found := p.sample(batch, offset)
			if f.reading = false; found != (fingerprint{}) {
				f.open(at, found)
				return
			}
			f.search.skipTo(at, &p.state)
			p.touch()
		}})
	case p.doubtsLastEpoch():
		p.disputeLastEpoch("this replica is from another metadata history and has no record in common with the leader")
	case FirstRepeatableEpoch <= p.state.Epochs.Last() && p.state.Epochs.Last() < f.search.doubtedBelow:
		p.disputeLastEpoch("the leader is from another metadata history and has no record in common with this replica")
	default: // as after any long absence
		f.open(0, fingerprint{})
	}
}

// searchOn opens another cursor at once, because the leader has no record from the compared one up to offset.
func (f *follower) searchOn(offset int64, doubtedBelow int32) {
	p := f.p
	f.search.doubtedBelow = doubtedBelow
	p.stopFollowing()
	p.follower = &follower{p: p, cursor: p.node.newCursor(), search: f.search}
	p.follower.search.skipTo(offset, &p.state)
	p.touch()
}

// compare holds a new feed back until the leader has compared the follower's record at offset with its own.
func (f *feed) compare(offset int64, theirs fingerprint) {
	p := f.leader.p
	f.comparing = true
	p.node.batchReads = append(p.node.batchReads, batchRead{p.log, offset, func() bool { return !f.closed() }, func(batch record.Batch) {
		at, ours := offset, theirs
		if batch == nil || batchChecksum(batch) != theirs.batch {
			at, ours = p.sample(batch, offset)
		}
		switch f.comparing = false; {
		case at != offset:
			lacks := entry{kind: kindLacks, cursor: f.cursor, positions: positions{start: at}}
			if p.node.Doubts(p.replica.ID) {
				lacks.epoch = p.meta.LeaderEpoch
			}
			f.link.queue(lacks)
			f.close()
		case ours.record != theirs.record:
			f.link.queue(entry{kind: kindDiffers, cursor: f.cursor})
			f.close()
		default:
			f.start()
		}
	}})
}

func (n *Node) setDoubt(log meta.LogID, doubted bool) {
	n.team.mu.Lock()
	defer n.team.mu.Unlock()
	if n.team.doubted[log] == doubted {
		return
	}
	if n.team.doubted[log] = true; !doubted {
		delete(n.team.doubted, log)
	}
	if n.options.DoubtChanged != nil {
		n.options.DoubtChanged(log, doubted)
	}
}

// FirstRepeatableEpoch is the lowest leader epoch that restored metadata can issue again. Epoch 0 begins with the topic's id.
const FirstRepeatableEpoch = 1

// Doubts reports whether a log may be from another history and has not matched a leader's since, or, if it leads, those of
// all other replicas. Its epochs from FirstRepeatableEpoch on then identify no records. It is safe for concurrent use.
func (n *Node) Doubts(log meta.LogID) bool {
	n.team.mu.Lock()
	defer n.team.mu.Unlock()
	return n.team.doubted[log]
}

func (p *partition) doubtsLastEpoch() bool {
	return p.node.Doubts(p.replica.ID) && p.state.Epochs.Last() >= FirstRepeatableEpoch
}

// disputeLastEpoch reports that the leader may have other records under the log's last epoch. Once they are set aside,
// the next cursor compares the epoch before.
func (p *partition) disputeLastEpoch(cause string) {
	n, s := p.node, &p.state
	if len(s.Epochs) > 0 {
		from := s.Epochs[len(s.Epochs)-1].Start
		if n.now >= p.complainAt {
			p.complainAt = n.now + faultRetry
			n.options.Logger.Error("a leader epoch may have been issued twice; not copying", "topic", p.topic, "partition", p.key.id,
				"broker", p.meta.Leader, "from", from, "to", s.Next-1, "reason", cause, "remedy", "run ringlog cluster status")
		}
		n.setDoubt(p.replica.ID, true)
		p.dispute(from, s.Next)
	}
	p.backoff = retryMax
	p.retry()
}
