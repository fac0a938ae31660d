package health

import (
	"cmp"
	"slices"
	"strings"

	"ringlog/internal/adminwire"
)

// SalvageCauses has the distinct reasons of the entries, and causes of the evictions, that the fields of the same names
// in adminwire.SalvageCounts count.
type SalvageCauses struct {
	Unresolved []string `json:"unresolved,omitempty"`
	Accepted   []string `json:"accepted,omitempty"`
	Lost       []string `json:"lost,omitempty"`
	Evicted    []string `json:"evicted,omitempty"`
}

// CausesOf collects the causes of one broker's salvage.
func CausesOf(l adminwire.SalvageListing) (c SalvageCauses) {
	for _, e := range l.Entries {
		switch confirmed := e.Replayed && !e.Unconfirmed; {
		case e.Reason == adminwire.SalvageInterrupted:
		case e.Unresolved():
			c.Unresolved = appendNew(c.Unresolved, e.Reason)
		case e.Accepted && !confirmed:
			c.Accepted = appendNew(c.Accepted, e.Reason)
		}
	}
	for _, e := range l.Evicted {
		switch {
		case e.Reason == adminwire.SalvageInterrupted:
		case e.Accepted || e.Replayed:
			c.Evicted = appendNew(c.Evicted, e.EvictedFor)
		default:
			c.Lost = appendNew(c.Lost, e.EvictedFor)
		}
	}
	return c
}

// salvageClauses explains each salvage.Reason and salvage.Cause.
var salvageClauses = map[string]string{
	"divergence":           "the leader's log lacks them",
	"unclean-election":     "an unclean election gave them up",
	"refill":               "the log that replaced a failed one lacks them",
	"presumed-uncommitted": "the leader changed before they were known to be committed",
	"removed-replica":      "their replica was reassigned while out of sync",
	"torn-tail":            "recovery found them after a write that was incomplete or corrupt",
	"restored-segment":     "their segment was put back after the log was rebuilt",
	"unreplicated":         "it acknowledged them with acks=1 and the next leader lacks them",
	"superseded":           "another copy of the log has superseded them",
	"lost-outcome":         "their transaction was aborted without a known outcome",
	"trim":                 "a trim of a damaged log gave them up",
	"retention":            "their leader deleted them for a reason that this broker could not confirm",
	"size":                 "salvage exceeded ringlog.salvage.max.bytes",
	"age":                  "they were older than ringlog.salvage.retention.ms",
	"space":                "the disk ran out of space",
}

// because ends a summary. It explains one cause, and gives several by the names that `salvage list` shows.
func because(causes []string) string {
	if len(causes) == 1 {
		return ", because " + cmp.Or(salvageClauses[causes[0]], "of the reason "+causes[0])
	}
	return when(len(causes) > 0, ", for the reasons %s", strings.Join(slices.Sorted(slices.Values(causes)), ", "))
}
