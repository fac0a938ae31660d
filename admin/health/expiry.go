package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ringlog/internal/adminwire"
	"ringlog/meta"
)

var (
	clockSkewRule = Rule{Kind: "clock-skew", Severity: Warning, doc: "operating/expiry.md#agreed-time", cluster: wrongClocks,
		remedy: "Correct the clock and the time service on that host, and check the result with `ringlog cluster expiry`."}
	expiryPausedRule = Rule{Kind: "expiry-paused", Severity: Warning, doc: "operating/expiry.md#agreed-time",
		broker: func(_ *Facts, b *Broker) string {
			if b.Expiry == nil || !b.Expiry.Alarming() || b.Expiry.Paused == adminwire.PauseMetadataConflict { // the conflict has the remedy
				return ""
			}
			return "has paused expiry: " + b.Expiry.Detail
		},
		remedy: "Correct that cause before its disks fill or, if its time is right, end the pause with `ringlog cluster expiry resume --execute`."}
	retentionHeldRule = Rule{Kind: "retention-held", Severity: Warning, doc: "operating/expiry.md#retention-settings", broker: heldSettings,
		remedyFor: heldRemedy,
		remedy:    "Give the settings that its log names one value in every broker's file, and remove any that a broker has of its own, which `ringlog config list broker ID` shows."}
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
		summaries = append(summaries, fmt.Sprintf("the clock of node %d is %s the agreed time", id, adminwire.DescribeOffset(offsets[id])))
	}
	return summaries
}

func heldSettings(_ *Facts, b *Broker) string {
	if b.Expiry == nil {
		return ""
	}
	if kept := b.Expiry.KeptSettings; len(kept) > 0 {
		return "started without " + strings.Join(kept, ", ") + ", and keeps data as long as before"
	}
	return when(len(b.Expiry.HeldBy) > 0, "keeps data longer than its own settings say, because of those of brokers %v", b.Expiry.HeldBy)
}

// heldRemedy follows the cases of heldSettings. Among brokers, it addresses the first setting that is known to differ.
func heldRemedy(s subject) string {
	if kept := s.broker.Expiry.KeptSettings; len(kept) > 0 {
		return "Give it its configuration file again, or set an explicit value with `ringlog config set broker all " + kept[0] + "=VALUE`."
	}
	for _, setting := range s.DifferingSettings() {
		if names := brokerNames(setting.Name); meta.DecidesRetention(names[0]) {
			return "To end the difference in " + setting.Name + ", " + s.settingRemedy(names)
		}
	}
	return ""
}
