package console

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"ringlog/internal/adminwire"
	"ringlog/meta"
)

type salvagePage struct {
	*rowList[adminwire.SalvageEntry]
	Held []adminwire.SalvageHeld `json:"held"`
	// Incomplete are the brokers with an offline disk.
	Incomplete []int32 `json:"incomplete,omitempty"`
}

// salvage lists the entries and evictions of all brokers, the unresolved ones first.
func (c *Console) salvage(r *request) (*salvagePage, error) {
	byNode, missing := c.salvageQuery.All(r.ctx, struct{}{})
	r.note(missing)
	page := &salvagePage{Held: []adminwire.SalvageHeld{}}
	var entries []adminwire.SalvageEntry
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		l := byNode[node].Visible(r.seesTopic, r.Allows(meta.OpAlter, meta.ACLCluster, meta.ClusterResourceName))
		entries, page.Held = slices.Concat(entries, l.Entries, l.Evicted), append(page.Held, l.Held...)
		if l.Incomplete != "" {
			page.Incomplete = append(page.Incomplete, node)
		}
	}
	matches := r.matcher()
	entries = slices.DeleteFunc(entries, func(e adminwire.SalvageEntry) bool { return !matches(e.Topic, e.ID) })
	slices.SortStableFunc(entries, func(a, b adminwire.SalvageEntry) int {
		return cmp.Or(oneIf(b.Unresolved())-oneIf(a.Unresolved()), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.From, b.From))
	})
	var err error
	page.rowList, err = listOf(r, entries)
	return page, err
}

func (c *Console) serveSalvage(context.Context, struct{}) (adminwire.SalvageListing, error) {
	b := c.Broker()
	return b.Repair().Report().Listing(b.NodeID(), b.Image()), nil
}
