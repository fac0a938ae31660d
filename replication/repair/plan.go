package repair

import (
	"maps"
	"math"
	"slices"
)

// A range must be below both high watermarks, except after 2 s without a replica that could replace the log: the damage
// itself can hold the high watermark back. Both logs are prefixes of the leader's, so the patch restores what the log
// had, and commits nothing.

// Store stands for tiered storage where a broker id is expected.
const Store int32 = math.MaxInt32

// Copy describes a replica, or what tiered storage has.
type Copy struct {
	Start, End, Committed int64
	Quarantined           Ranges
	// Cleaned is the offset below which it is compacted.
	Cleaned int64
	// Matched says that it leads, or that the leader has confirmed that it has a prefix of the leader's log. Equal epochs do
	// not prove that, because restored metadata can issue an epoch twice.
	Matched bool
	// Narrowed says that Quarantined has no intact batches.
	Narrowed bool
	// Suspicion is a result of Suspect.
	Suspicion Suspicion
}

// Readable returns the offsets that the copy can supply.
func (c Copy) Readable() Ranges { return Between(c.Start, c.End).Without(c.Quarantined) }

// Situation is what is known about a damaged replica and the other copies that have responded.
type Situation struct {
	Own    Copy
	Others map[int32]Copy
	// Compacted is the offset below which any replica may have removed tombstones and transaction markers.
	Compacted int64
	// Gaps has the offsets that an operator has given up.
	Gaps Ranges
	// MayBeCompacted says that a replica may have compacted records, also above Compacted.
	MayBeCompacted bool
	// Announced has the gaps whose markers were chosen for the damaged log as it is now.
	Announced Ranges
	// Aborted has the offsets, outside Gaps, of the transactions that acceptances have aborted. A log that had compacted one as
	// committed lacks the older values of its keys. So a follower takes no patch there, and waits for a refill.
	Aborted Ranges
	// Revived has the quarantined batches that show that the damaged log has done so. They keep it suspect after a
	// restart, so a patch keeps them even where the plan has a source.
	Revived Ranges
	// Follows says that the damaged log does not lead.
	Follows bool
	// Rejected has the offsets for which a copy has supplied other records or corrupt ones.
	Rejected map[int32]Ranges
	// Uncommitted allows offsets above either high watermark.
	Uncommitted bool
}

// Plan says where the quarantined offsets of a replica come from.
type Plan struct {
	Sources []Source // replicas come before the store
	// Available and Missing divide the quarantined offsets.
	Available, Missing Ranges
	// Unsettled lists the copies, other than the damaged one, that may yet turn out to have missing offsets, or to
	// know the outcome of transactions there.
	Unsettled []int32
}

// Source is a copy and the offsets that may be taken from it.
type Source struct {
	ID int32
	Ranges
}

// Plan assigns the quarantined offsets to the copies that can safely supply them.
func (s *Situation) Plan() Plan {
	p := s.assign()
	if len(p.Missing) == 0 { // otherwise giving up those offsets may make another replica intact
		p.Missing = s.Revived.Within(s.Own.Quarantined).Within(s.Aborted) // compaction may have extended a batch
		p.Available = p.Available.Without(p.Missing)
	}
	for _, id := range slices.Sorted(maps.Keys(s.Others)) {
		other := s.Others[id]
		if !other.Narrowed && len(p.Missing.Within(other.Quarantined)) > 0 ||
			!other.Matched && len(p.Missing.Within(Between(other.Start, other.End))) > 0 ||
			len(p.Missing.Within(other.Readable()).Without(s.Rejected[id])) > 0 && s.mayReplace(id) {
			p.Unsettled = append(p.Unsettled, id)
		}
	}
	return p
}

// seenFrom returns the situation of another replica, in which the damaged log has that replica's id.
func (s *Situation) seenFrom(id int32) Situation {
	swapped := Situation{Own: s.Others[id], Others: maps.Clone(s.Others), Compacted: s.Compacted, Gaps: s.Gaps, MayBeCompacted: s.MayBeCompacted, Uncommitted: true}
	swapped.Others[id], swapped.Aborted, swapped.Follows = s.Own, s.Aborted, !s.Follows
	return swapped
}

// mayReplace reports whether a replica is intact or can become so, and could then replace the damaged log as a whole.
func (s *Situation) mayReplace(id int32) bool {
	swapped := s.seenFrom(id)
	return id != Store && len(s.Rejected[id]) == 0 && swapped.Own.End >= s.Own.Quarantined[len(s.Own.Quarantined)-1].To && len(swapped.assign().Missing) == 0
}

func (s *Situation) assign() (p Plan) {
	for _, id := range slices.Sorted(maps.Keys(s.Others)) {
		other := s.Others[id]
		if !s.Own.Matched || !other.Matched {
			continue
		}
		var usable Ranges
		for _, r := range s.Own.Quarantined {
			if s.KeepsDeletions(r.From, r.To, other.Cleaned) {
				usable = append(usable, r)
			}
		}
		if s.Follows && s.MayBeCompacted {
			usable = usable.Without(s.Aborted)
		}
		if usable = usable.Without(s.UnfitGaps()).Within(other.Readable()).Without(s.Rejected[id]); !s.Uncommitted {
			usable = usable.Within(Between(0, min(s.Own.Committed, other.Committed)))
		}
		if len(usable) > 0 {
			p.Sources, p.Available = append(p.Sources, Source{id, usable}), p.Available.Union(usable)
		}
	}
	p.Missing = s.Own.Quarantined.Without(p.Available)
	return p
}

// KeepsDeletions reports whether the offsets [from, to) can be taken from a copy that is compacted below cleaned without
// reviving a key or leaving a transaction undecided.
//
// Tombstones and markers are removed only below Compacted, which every replica had compacted by then. A replica that
// was restored since has compacted less. As the source it may have records whose tombstones the damaged log has removed.
// As the damaged log it may have earlier records whose tombstones the source has removed.
func (s *Situation) KeepsDeletions(from, to, cleaned int64) bool {
	return s.Compacted <= from || cleaned >= s.Compacted && (from <= s.Own.Start || s.Own.Cleaned >= min(to, s.Compacted))
}

// UnfitGaps returns the gaps that may lack a marker that the damaged log needs. A gap has none for a transaction that
// every replica had compacted, and a log that was restored since may have its batches again.
// Compacted does not cover an interrupted pass, or one that ran while a replica was being filled.
// No gap fits a log that may be from before the acceptance of an abort, because the patch would end its Suspicion.
func (s *Situation) UnfitGaps() (unfit Ranges) {
	resolved := max(s.Own.Cleaned, s.Own.Start)
	if resolved < s.Compacted || s.Own.Suspicion >= SuspectOutdated {
		return s.Gaps
	}
	for _, g := range s.Gaps {
		if s.MayBeCompacted && resolved < g.From || s.Own.Suspicion == SuspectUndated {
			unfit = append(unfit, g)
		}
	}
	return unfit.Without(s.Announced)
}
