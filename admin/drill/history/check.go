package history

import (
	"fmt"
	"slices"
	"strings"
)

// Anomaly is a kind of broken guarantee.
type Anomaly string

// The anomalies. The workload flags the last three itself.
const (
	Lost            Anomaly = "lost"             // acknowledged but not stored
	Duplicated      Anomaly = "duplicated"       // stored more than once
	Reordered       Anomaly = "reordered"        // stored against its producer's order or real-time order
	Moved           Anomaly = "moved"            // not stored at the acknowledged offset
	Corrupt         Anomaly = "corrupt"          // stored but never sent to that partition
	Gap             Anomaly = "gap"              // offsets without a record
	Resurrected     Anomaly = "resurrected"      // stored although its deletion was acknowledged or read
	Retracted       Anomaly = "retracted"        // delivered to a reader but not stored at that offset
	Skipped         Anomaly = "skipped"          // stored but never delivered to a reader
	AbortedRead     Anomaly = "aborted_read"     // visible although its transaction aborted
	TornTransaction Anomaly = "torn_transaction" // only part of a transaction is visible
	StaleEnd        Anomaly = "stale_end_offset" // a latest offset omitted an acknowledged record
	LostCommit      Anomaly = "lost_commit"      // an offset fetch omitted an acknowledged commit
	Diverged        Anomaly = "diverged"         // replicas differ below the high watermark
)

// Allowance relaxes a check for a workload that cannot promise everything.
type Allowance int

// The allowances. A record sent with SendKeyed may also be removed by compaction.
const (
	// Gaps allows offsets without a record: transaction markers, untracked records, or what compaction removed.
	Gaps Allowance = iota
	// LateUnknowns allows a send of unknown outcome to be stored after later sends of its stream, as when a request
	// that the producer gave up on is still on its way.
	LateUnknowns
)

const examplesPerAnomaly = 3

type finding struct {
	anomaly Anomaly
	detail  string
}

// Result is the verdict on a history. Anomalies is empty if every guarantee held.
type Result struct {
	Sent         int             `json:"sent"`
	Acknowledged int             `json:"acknowledged"`
	Anomalies    map[Anomaly]int `json:"anomalies"`
	Examples     []string        `json:"examples,omitempty"`
}

// Add counts an anomaly, and keeps the first few of each kind as examples.
func (r *Result) Add(anomaly Anomaly, format string, arguments ...any) {
	if r.Anomalies == nil {
		r.Anomalies = map[Anomaly]int{}
	}
	r.Anomalies[anomaly]++
	if r.Anomalies[anomaly] <= examplesPerAnomaly {
		r.Examples = append(r.Examples, string(anomaly)+": "+fmt.Sprintf(format, arguments...))
	}
}

// Err describes the anomalies, or returns nil if there are none.
func (r Result) Err() error {
	if len(r.Anomalies) == 0 {
		return nil
	}
	return fmt.Errorf("%d records sent, %d acknowledged, anomalies %v:\n%s", r.Sent, r.Acknowledged, r.Anomalies, strings.Join(r.Examples, "\n"))
}

func (r Record) String() string {
	return fmt.Sprintf("record %d at offset %d of partition %d", r.ID, r.Offset, r.Partition)
}

const absent = -1

// checker is one run of Check. It holds the history's lock.
type checker struct {
	*History
	result  Result
	allowed []Allowance
	offsets []int64         // by ID: where the first copy is stored, or absent
	extra   map[Record]bool // the stored records that are duplicates or corrupt
	logEnds map[int32]int64
	newest  map[string]ID // by key: the last stored record
}

// Check compares the history with the topic's contents, given in offset order per partition and from offset 0.
// A caller that trims the topic includes the trimmed records as it read them before, so any that come back are duplicates.
func (h *History) Check(final []Record, allowed ...Allowance) Result {
	h.mu.Lock()
	defer h.mu.Unlock()
	c := checker{
		History: h, result: Result{Sent: len(h.sends), Anomalies: map[Anomaly]int{}}, allowed: allowed,
		offsets: slices.Repeat([]int64{absent}, len(h.sends)), extra: map[Record]bool{}, logEnds: map[int32]int64{}, newest: map[string]ID{},
	}
	for _, f := range h.found {
		c.result.Add(f.anomaly, "%s", f.detail)
	}
	c.checkOffsets(final)
	c.checkLog(final)
	c.checkSends()
	c.checkTransactions()
	c.checkReaders(final)
	return c.result
}

func (c *checker) checkOffsets(final []Record) {
	for _, record := range final {
		switch end := c.logEnds[record.Partition]; {
		case record.Offset < end:
			c.result.Add(Reordered, "%v follows offset %d", record, end-1)
			continue
		case record.Offset > end && !slices.Contains(c.allowed, Gaps):
			c.result.Add(Gap, "offsets %d to %d of partition %d", end, record.Offset-1, record.Partition)
		}
		c.logEnds[record.Partition] = record.Offset + 1
	}
}

// checkLog judges each stored record, and indexes it for the other checks.
func (c *checker) checkLog(final []Record) {
	latest := map[*stream]ID{}
	for _, record := range final {
		if !c.wasSent(record) {
			c.result.Add(Corrupt, "%v", record)
			c.extra[record] = true
			continue
		}
		s := c.sends[record.ID]
		if c.present(record.ID) {
			c.result.Add(Duplicated, "%v from %s", record, s.Producer)
			c.extra[record] = true
			continue
		}
		ordered := s.acknowledged || !slices.Contains(c.allowed, LateUnknowns)
		switch {
		case s.aborted:
			c.result.Add(AbortedRead, "%v", record)
		case record.Offset < s.floor, ordered && record.ID < latest[s.stream]:
			c.result.Add(Reordered, "%v from %s", record, s.Producer)
		}
		c.offsets[record.ID] = record.Offset
		latest[s.stream] = max(latest[s.stream], record.ID)
		if key, keyed := c.keys[record.ID]; keyed {
			c.newest[key.Name] = record.ID
		}
	}
}

func (c *checker) wasSent(record Record) bool {
	return record.ID >= 0 && int(record.ID) < len(c.sends) && c.sends[record.ID].Partition == record.Partition
}

func (c *checker) present(id ID) bool { return c.offsets[id] != absent }

func (c *checker) stored(record Record) bool {
	return c.wasSent(record) && c.offsets[record.ID] == record.Offset || c.extra[record]
}

// compacted reports whether compaction explains the absence of a record: its key has a newer record, or has none and
// a tombstone may have removed it. Compaction never moves the end of the log back.
func (c *checker) compacted(record Record) bool {
	key, keyed := c.keys[record.ID]
	if !keyed || !c.wasSent(record) || c.present(record.ID) || record.Offset >= c.logEnds[record.Partition] {
		return false
	}
	if newest, found := c.newest[key.Name]; found {
		return newest > record.ID
	}
	tombstone, found := c.tombstones[key.Name]
	return found && tombstone >= record.ID
}

// missing names the absence of a promised record: a tombstone that went before its key's older records is special.
func (c *checker) missing(id ID, otherwise Anomaly) Anomaly {
	key := c.keys[id]
	if newest, found := c.newest[key.Name]; key.Tombstone && found && newest < id {
		return Resurrected
	}
	return otherwise
}

func (c *checker) checkSends() {
	for i, s := range c.sends {
		if !s.acknowledged {
			continue
		}
		c.result.Acknowledged++
		switch promised := (Record{s.Partition, s.offset, ID(i)}); {
		case c.compacted(promised):
		case !c.present(promised.ID):
			c.result.Add(c.missing(promised.ID, Lost), "%v from %s", promised, s.Producer)
		case s.offset >= 0 && !c.stored(promised):
			c.result.Add(Moved, "%v from %s", promised, s.Producer)
		}
	}
}

func (c *checker) checkTransactions() {
	for _, ids := range c.transactions {
		if slices.ContainsFunc(ids, func(id ID) bool { return c.present(id) != c.present(ids[0]) }) {
			c.result.Add(TornTransaction, "records %v", ids)
		}
	}
}

func (c *checker) checkReaders(final []Record) {
	c.checkDelivered("a consumer", c.seen)
	for reader, read := range c.read {
		c.checkDelivered(reader, read)
		for _, record := range final {
			if !read[record] {
				c.result.Add(Skipped, "%v by %s", record, reader)
			}
		}
	}
}

func (c *checker) checkDelivered(reader string, delivered map[Record]bool) {
	for record := range delivered {
		if !c.stored(record) && !c.compacted(record) {
			c.result.Add(c.missing(record.ID, Retracted), "%v, read by %s", record, reader)
		}
	}
}
