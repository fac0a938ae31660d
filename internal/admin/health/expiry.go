package health

import (
	"fmt"
	"maps"
	"slices"

	"ringlog/internal/base/features"
)

var (
	clockSkewRule = Rule{Kind: "clock-skew", Severity: Warning, cluster: wrongClocks,
		remedy: "Records are stamped and expired by the time of the majority meanwhile. Correct the clock on that host and check its time service; no restart is needed. `ringlog cluster expiry` shows each broker's view."}
	expiryPausedRule = Rule{Kind: "expiry-paused", Severity: Warning,
		broker: func(_ *Facts, b *Broker) string {
			if b.Expiry == nil || !b.Expiry.Alarming() || b.Expiry.Paused == features.PauseMetadataConflict { // the conflict has the remedy
				return ""
			}
			return "has paused expiry: " + b.Expiry.Detail
		},
		remedy: "It deletes nothing by age, so its disks fill. Correct wrong clocks, start the missing nodes, or finish the upgrade. If `ringlog cluster expiry` shows the correct time, `ringlog cluster expiry resume --execute` ends the pause."}
	retentionHeldRule = Rule{Kind: "retention-held", Severity: Warning, broker: heldSettings,
		remedy: "The value that keeps data longest applies on all brokers, even while its broker is down. The log of this broker names the settings. Set the same value on all, or one for the cluster with `ringlog config set broker all` where the setting is dynamic."}
)

// wrongClocks names each node once, also a dedicated controller, which only its peers report.
func wrongClocks(f *Facts) (summaries []string) {
	offsets := map[int32]int64{}
	for _, b := range f.Brokers {
		if b.Expiry != nil {
			maps.Copy(offsets, b.Expiry.WrongClocks)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(offsets)) {
		summaries = append(summaries, fmt.Sprintf("the clock of node %d is %s the agreed time", id, features.DescribeOffset(offsets[id])))
	}
	return summaries
}

func heldSettings(_ *Facts, b *Broker) string {
	if b.Expiry == nil {
		return ""
	}
	return when(len(b.Expiry.HeldBy) > 0, "keeps data longer than its own settings say, because of those of brokers %v", b.Expiry.HeldBy)
}
