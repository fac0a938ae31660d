package salvage

import (
	"fmt"
	"maps"
	"slices"

	"ringlog/internal/adminwire"
	"ringlog/meta"
)

const (
	// CauseMissing marks an entry that only the metadata still knows. It is never stored.
	CauseMissing Cause = adminwire.SalvageMissing
	// changesMax bounds each list of one meta.RecordSalvage.
	changesMax = 1000
)

// Inventory is what a broker has, for comparison with the metadata's salvage records. Take it after the image.
type Inventory struct {
	Broker int32
	// Entries includes evicted ones, by id. Removed has the ids that this process has deleted on purpose.
	Entries map[string]Entry
	Removed map[string]bool
	// Unlisted says for each unlisted log, by id, whether it may have records that are still needed.
	Unlisted map[string]bool
	// Seen has the recorded logs that this process has found on a disk that it still has.
	Seen map[string]bool
	// Partial says that a disk could not be listed.
	Partial bool
}

// Inventory leaves the unlisted logs to the caller. It does no I/O.
func (s *Store) Inventory() Inventory {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := Inventory{Broker: s.options.Broker, Entries: make(map[string]Entry), Removed: make(map[string]bool)}
	for id, h := range s.entries {
		v.Entries[id] = h.Entry
	}
	for _, id := range s.removed {
		v.Removed[id] = true
	}
	v.Partial = slices.ContainsFunc(s.disks, func(d *storeDisk) bool { return !d.listed.Load() && d.directory != "" })
	return v
}

// Changed signals that the Inventory may have changed. It has one receiver.
func (s *Store) Changed() <-chan struct{} { return s.changed }

// noteRemoved requires mu.
func (s *Store) noteRemoved(id string) {
	s.removed = append(s.removed[max(len(s.removed)-2*entriesMax, 0):], id)
}

func (s *Store) signalChange() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// wanted returns the records that the metadata should have for what is present.
func (v Inventory) wanted() map[string]meta.SalvageRecord {
	wanted := make(map[string]meta.SalvageRecord)
	for id, e := range v.Entries {
		if !e.Accepted && !e.dispensable() {
			wanted[id] = meta.SalvageRecord{SalvageKey: meta.SalvageKey{Broker: v.Broker, ID: id}, Topic: e.TopicID, Partition: e.Partition,
				From: e.From, To: e.To, Records: e.Records, Millis: e.Millis}
		}
	}
	for id, needed := range v.Unlisted {
		if needed {
			wanted[id] = meta.SalvageRecord{SalvageKey: meta.SalvageKey{Broker: v.Broker, ID: id}}
		}
	}
	return wanted
}

// accountsFor reports whether the broker has what one of its records describes, or has given it up on purpose.
func (v Inventory) accountsFor(id string) bool {
	_, stored := v.Entries[id]
	_, unlisted := v.Unlisted[id]
	return stored || v.Removed[id] || unlisted || v.Seen[id]
}

// Update returns the next change that brings the metadata up to date, if it needs one.
func (v Inventory) Update(image *meta.Image) (command meta.RecordSalvage, needed bool) {
	wanted, records := v.wanted(), image.SalvageRecords()
	for _, r := range records {
		switch want, keep := wanted[r.ID]; {
		case r.Broker != v.Broker:
		case want == r:
			delete(wanted, r.ID)
		case !keep && v.accountsFor(r.ID) && len(command.Remove) < changesMax:
			command.Remove = append(command.Remove, r.SalvageKey)
		}
	}
	room := min(changesMax, meta.SalvageRecordsMax-len(records)+len(command.Remove))
	for _, id := range slices.Sorted(maps.Keys(wanted))[:min(len(wanted), room)] {
		command.Put = append(command.Put, wanted[id])
	}
	return command, len(command.Put)+len(command.Remove) > 0
}

// Missing returns the records that this broker reports as lost: its own that it cannot account for and, if it is the
// first unfenced broker, those of former members.
func (v Inventory) Missing(image *meta.Image) (missing []meta.SalvageRecord) {
	first := !slices.ContainsFunc(image.Brokers(), func(b *meta.Broker) bool { return image.Clustered() && b.ID < v.Broker && !b.Fenced })
	for _, r := range image.SalvageRecords() {
		_, isBroker := image.Broker(r.Broker)
		if r.Broker == v.Broker && !v.Partial && !v.accountsFor(r.ID) || r.Broker != v.Broker && !isBroker && first {
			missing = append(missing, r)
		}
	}
	return missing
}

// ListedID returns the id under which a missing record is listed. It is never a log's id: replicas share that, and a
// drop would delete one that is held.
func ListedID(r meta.SalvageRecord) string {
	if r.Topic == (meta.TopicID{}) {
		return fmt.Sprintf("%s%d-%s", adminwire.UnlistedLogPrefix, r.Broker, r.ID)
	}
	return r.ID
}

// AddMissing lists missing records as evictions of the broker that reports them.
func (r *Report) AddMissing(broker int32, missing []meta.SalvageRecord) {
	for _, m := range missing {
		kind := "salvage"
		if m.Topic == (meta.TopicID{}) {
			kind = "log"
		}
		r.Evictions = append(r.Evictions, Eviction{Cause: CauseMissing, Entry: Entry{ID: ListedID(m), Broker: broker, TopicID: m.Topic, Partition: m.Partition,
			From: m.From, To: m.To, Records: m.Records, Millis: m.Millis, Reason: Reason(fmt.Sprintf("%s-of-broker-%d", kind, m.Broker))}})
	}
}
