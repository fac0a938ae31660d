package salvage

import (
	"fmt"
	"time"

	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// Listing returns the report of a broker as operators see it.
func (r Report) Listing(broker int32, image *meta.Image) (l adminwire.SalvageListing) {
	for _, e := range r.Entries {
		l.Entries = append(l.Entries, e.describe(image))
	}
	for _, e := range r.Evictions {
		described := e.describe(image)
		described.EvictedFor = string(e.Cause)
		l.Evicted = append(l.Evicted, described)
	}
	for _, h := range r.Held {
		l.Held = append(l.Held, adminwire.SalvageHeld{ID: h.Log.String(), Broker: broker, Topic: h.Topic, Partition: h.Partition, Error: h.Error})
	}
	if len(r.OfflineDisks) > 0 {
		l.Incomplete = fmt.Sprintf("%d of its disks cannot be read", len(r.OfflineDisks))
	}
	return l
}

func (e Entry) describe(image *meta.Image) adminwire.SalvageEntry {
	_, listed := image.TopicByID(e.TopicID)
	return adminwire.SalvageEntry{ID: e.ID, Broker: e.Broker, Topic: e.Topic, TopicID: e.TopicID.String(), Partition: e.Partition, From: e.From, To: e.To - 1,
		Records: e.Records, Bytes: e.Bytes, Reason: string(e.Reason), Accepted: e.Accepted, Replayed: e.Replayed, Unconfirmed: e.Unconfirmed, Time: time.UnixMilli(e.Millis).UTC(),
		Corrupt: describeRanges(e.Gaps), DiskOffline: e.Unavailable, Orphan: !listed}
}

func describeRanges(ranges []Range) (described []adminwire.SalvageRange) {
	for _, r := range ranges {
		described = append(described, adminwire.SalvageRange{From: r.From, To: r.To - 1})
	}
	return described
}

// Find returns the entry, eviction or held log with an id. The last has no topic id and no offsets.
func (r Report) Find(id string) (Entry, bool) {
	for _, e := range r.Entries {
		if e.ID == id {
			return e, true
		}
	}
	for _, e := range r.Evictions {
		if e.ID == id {
			return e.Entry, true
		}
	}
	for _, h := range r.Held {
		if h.Log.String() == id {
			return Entry{ID: id, Topic: h.Topic, Partition: h.Partition}, true
		}
	}
	return Entry{}, false
}

// Counts returns the figures from which the health rules judge a broker's salvage.
func (r Report) Counts() adminwire.SalvageCounts {
	c := adminwire.SalvageCounts{Held: len(r.Held), UnreadDisks: len(r.OfflineDisks)}
	for _, h := range r.Held {
		if h.Uncompared {
			c.Uncompared++
		} else if h.LeaderDamaged {
			c.LeaderDamaged++
		}
	}
	for _, e := range r.Entries {
		switch {
		case e.dispensable():
		case e.Replayed && !e.Accepted:
			c.Unconfirmed.Add(e.Records)
		case e.Reason == ReasonInterrupted:
			c.Interrupted.Add(e.Records)
		case e.Accepted:
			c.Accepted.Add(e.Records)
		default:
			c.Unresolved.Add(e.Records)
		}
	}
	for _, e := range r.Evictions {
		if e.Cause == CauseMissing {
			c.Missing.Add(e.Records)
		}
		if e.unresolved() {
			c.Lost.Add(e.Records)
		} else if e.Reason != ReasonInterrupted {
			c.Evicted.Add(e.Records)
		}
	}
	return c
}

// lostIDsMax bounds the result of LostIDs.
const lostIDsMax = 100

// LostIDs names the first evictions of unresolved entries.
func (r Report) LostIDs() (ids []string) {
	for _, e := range r.Evictions {
		if e.unresolved() && len(ids) < lostIDsMax {
			ids = append(ids, e.ID)
		}
	}
	return ids
}

var describedOutcomes = [...]adminwire.SalvageOutcome{Committed: adminwire.SalvageCommitted, Aborted: adminwire.SalvageAborted, Open: adminwire.SalvageOpen}

// Describe returns a page as it is sent to clients, and its batches.
func (p Page) Describe() (described adminwire.SalvagePage, batches [][]byte) {
	described = adminwire.SalvagePage{Corrupt: describeRanges(p.Gaps), Next: p.Next, End: p.End}
	for _, b := range p.Batches {
		described.Outcomes, batches = append(described.Outcomes, describedOutcomes[b.Outcome]), append(batches, b.Data)
	}
	return described, batches
}
