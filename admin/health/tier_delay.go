package health

import "time"

var tierDelayRule = Rule{Kind: "tier-deletion-delayed", Severity: Warning, doc: "operating/tiering.md#clones", fixes: heldFixes, cluster: tierDelayed,
	remedy: "If this cluster is not a clone, preview their earlier deletion with `ringlog tier release`."}

func tierDelayed(f *Facts) []string {
	var untilMillis int64
	for _, b := range f.Brokers {
		if b.TierHeld { // that hold has no end, and a release needs the advice of its problem
			return nil
		}
		untilMillis = max(untilMillis, b.TierKeptMillis)
	}
	return []string{when(untilMillis > 0, "tiered storage keeps deleted records until %s, because a reboot or upgrade looks like the start of a clone",
		time.UnixMilli(untilMillis).UTC().Format(time.RFC3339))}
}
