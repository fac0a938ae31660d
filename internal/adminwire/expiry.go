package adminwire

import "fmt"

// ResumeExpiry is an operator's statement of the correct time.
type ResumeExpiry struct {
	NowMillis int64 `json:"now_millis"`
}

// ResumeExpiryResult is empty if expiry runs.
type ResumeExpiryResult struct {
	Error string `json:"error,omitempty"`
}

// PauseCause says why a broker deletes nothing by age.
type PauseCause string

// The causes.
const (
	PauseClockGap     PauseCause = "clock-gap"     // the clock of a single node has skipped much time
	PauseClocksDiffer PauseCause = "clocks-differ" // nodes respond, but no majority has the same time
	PauseUnreachable  PauseCause = "unreachable"   // too few nodes respond
	PauseOlderRelease PauseCause = "older-release" // too few nodes run a release that tells its time
	PauseSettings     PauseCause = "settings"      // the retention settings of too few brokers are known

	PauseMetadataConflict PauseCause = "metadata-conflict" // another node has metadata changes that the quorum lacks
	PauseMetadataBehind   PauseCause = "metadata-behind"   // this node has not applied what other nodes have
)

// Expiry is a broker's view of the time by which it stamps and deletes.
type Expiry struct {
	// NowMillis is that time.
	NowMillis int64 `json:"now_millis"`
	// Paused is empty while expiry runs. Detail explains it in a phrase.
	Paused        PauseCause `json:"paused,omitempty"`
	Detail        string     `json:"detail,omitempty"`
	PausedSeconds int64      `json:"paused_seconds,omitempty"`
	// Confirmed says that expiry runs on an operator's word instead of a majority.
	Confirmed bool `json:"confirmed,omitempty"`
	// OffsetMillis is how far this node's clock is ahead of the agreed time. It is 0 if no time was ever agreed.
	OffsetMillis int64 `json:"clock_offset_millis"`
	// WrongClocks has the offset in milliseconds of each node, also this one, whose clock is far from the agreed time.
	WrongClocks map[int32]int64 `json:"wrong_clocks,omitempty"`
	// HeldBy has brokers whose settings apply here because they keep data longer. The settings need DescribeConfigs.
	HeldBy []int32 `json:"held_by,omitempty"`
	// KeptSettings names the retention settings of an earlier run that apply because the broker started without them.
	KeptSettings []string `json:"kept_settings,omitempty"`
}

// DescribeOffset returns a phrase such as "8.0 days ahead of".
func DescribeOffset(millis int64) string {
	if millis < 0 {
		return DescribeMillis(-millis) + " behind"
	}
	return DescribeMillis(millis) + " ahead of"
}

// DescribeMillis rounds a duration for people.
func DescribeMillis(millis int64) string {
	switch seconds := float64(millis) / 1000; {
	case seconds >= 2*86400:
		return fmt.Sprintf("%.1f days", seconds/86400)
	case seconds >= 2*3600:
		return fmt.Sprintf("%.1f hours", seconds/3600)
	case seconds >= 120:
		return fmt.Sprintf("%.0f minutes", seconds/60)
	default:
		return fmt.Sprintf("%.0f s", seconds)
	}
}

// Alarming reports whether expiry is paused by more than the startup or restart of other nodes.
func (e *Expiry) Alarming() bool {
	const startupSeconds = 15
	return e.Paused == PauseClockGap || e.Paused == PauseClocksDiffer || e.Paused != "" && e.PausedSeconds >= startupSeconds
}
