package stalls

import (
	"os"
	"strconv"
	"strings"
	"time"

	"ringlog/internal/base/procfs"
	"ringlog/internal/base/stages"
)

const (
	// throttleInterval is the default period of a CPU quota.
	throttleInterval = 100 * time.Millisecond
	// quotaInterval is how often the groups with a quota are looked up: a process can be moved, and a limit changed.
	quotaInterval = 10 * time.Second
)

// throttle follows the CPU quotas of the process's control groups. Without a quota it reads only the list of groups.
type throttle struct {
	read       func(file string) string
	statFiles  []string
	resolvedAt time.Duration
	readAt     time.Duration
	count      int64
	periods    stages.Timeline
}

func readFile(file string) string {
	text, _ := os.ReadFile(file) // a missing file means no quota
	return string(text)
}

// restart takes a baseline, so that earlier throttling is not reported.
func (t *throttle) restart(now time.Duration) {
	if t.resolvedAt == 0 || now-t.resolvedAt >= quotaInterval {
		t.resolve(now)
	}
	t.count, t.readAt = t.total(), now
}

// update records whether a group was throttled since the last reading.
func (t *throttle) update(now time.Duration) {
	count := t.total()
	if count > t.count {
		t.periods.Add(stages.Span{From: t.readAt, To: now, Cause: stages.Throttled})
	}
	if t.count, t.readAt = count, now; now-t.resolvedAt >= quotaInterval {
		t.restart(now)
	}
}

func (t *throttle) resolve(now time.Duration) {
	t.statFiles, t.resolvedAt = nil, now
	for _, quota := range procfs.Files(t.read).CPUQuotas() {
		t.statFiles = append(t.statFiles, quota.StatFile)
	}
}

// total sums the time for which the groups were throttled, in units that differ between versions. It rises when a
// period of throttling ends.
func (t *throttle) total() (sum int64) {
	for _, file := range t.statFiles {
		for line := range strings.Lines(t.read(file)) {
			if key, value, _ := strings.Cut(strings.TrimSpace(line), " "); key == "throttled_usec" || key == "throttled_time" {
				n, _ := strconv.ParseInt(value, 10, 64)
				sum += n
			}
		}
	}
	return sum
}
