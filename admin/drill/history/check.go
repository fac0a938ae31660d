package history

import "fmt"

// Anomaly is a kind of broken guarantee.
type Anomaly string

// The anomalies. The workload flags the last three itself.
const (
	Lost            Anomaly = "lost"             // acknowledged but not stored
	Duplicated      Anomaly = "duplicated"       // stored more than once
	Reordered       Anomaly = "reordered"        // stored against its producer's order or real-time order
	Moved           Anomaly = "moved"            // not stored at the acknowledged offset
	Corrupt         Anomaly = "corrupt"          // stored but never sent to that partition
	Retracted       Anomaly = "retracted"        // delivered to a reader but not stored at that offset
	Skipped         Anomaly = "skipped"          // stored but never delivered to a reader
	AbortedRead     Anomaly = "aborted_read"     // visible although its transaction aborted
	TornTransaction Anomaly = "torn_transaction" // only part of a transaction is visible
	StaleEnd        Anomaly = "stale_end_offset" // a latest offset omitted an acknowledged record
	LostCommit      Anomaly = "lost_commit"      // an offset fetch omitted an acknowledged commit
	Diverged        Anomaly = "diverged"         // replicas differ below the high watermark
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

func (r *Result) add(anomaly Anomaly, detail string) {
	if r.Anomalies[anomaly]++; r.Anomalies[anomaly] <= examplesPerAnomaly {
		r.Examples = append(r.Examples, string(anomaly)+": "+detail)
	}
}

func (r Record) String() string {
	return fmt.Sprintf("record %d at offset %d of partition %d", r.ID, r.Offset, r.Partition)
}

// Check compares the history with the topic's contents, given in offset order per partition.
func (h *History) Check(final []Record) Result {
	h.mu.Lock()
	defer h.mu.Unlock()
	result := Result{Sent: len(h.sends), Anomalies: map[Anomaly]int{}}
	for _, f := range h.found {
		result.add(f.anomaly, f.detail)
	}
	stored := make(map[Record]bool, len(final))
	for _, record := range final {
		stored[record] = true
	}
	h.checkSends(&result, h.checkLog(&result, final), stored)
	h.checkReaders(&result, final, stored)
	return result
}

// checkLog returns which sends are present, by ID.
func (h *History) checkLog(result *Result, final []Record) []bool {
	present := make([]bool, len(h.sends))
	latest := map[Stream]ID{}
	for _, record := range final {
		if record.ID < 0 || int(record.ID) >= len(h.sends) || h.sends[record.ID].Partition != record.Partition {
			result.add(Corrupt, record.String())
			continue
		}
		s := h.sends[record.ID]
		switch {
		case present[record.ID]:
			result.add(Duplicated, record.String()+" from "+s.Producer)
		case s.aborted:
			result.add(AbortedRead, record.String())
		case record.Offset < s.floor, s.acknowledged && record.ID < latest[s.Stream]:
			result.add(Reordered, record.String()+" from "+s.Producer)
		}
		present[record.ID] = true
		latest[s.Stream] = max(latest[s.Stream], record.ID)
	}
	return present
}

func (h *History) checkSends(result *Result, present []bool, stored map[Record]bool) {
	for id, s := range h.sends {
		if !s.acknowledged {
			continue
		}
		result.Acknowledged++
		if promised := (Record{s.Partition, s.offset, ID(id)}); !present[id] {
			result.add(Lost, promised.String()+" from "+s.Producer)
		} else if s.offset >= 0 && !stored[promised] {
			result.add(Moved, promised.String()+" from "+s.Producer)
		}
	}
	for _, ids := range h.transactions {
		for _, id := range ids {
			if present[id] != present[ids[0]] {
				result.add(TornTransaction, fmt.Sprint("records ", ids))
				break
			}
		}
	}
}

func (h *History) checkReaders(result *Result, final []Record, stored map[Record]bool) {
	for reader, seen := range h.read {
		for record := range seen {
			if !stored[record] {
				result.add(Retracted, record.String()+", read by "+reader)
			}
		}
		for _, record := range final {
			if !seen[record] {
				result.add(Skipped, record.String()+" by "+reader)
			}
		}
	}
}
