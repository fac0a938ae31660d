package client

// A broker spends most of the cost of a small request on waking up. The periodic requests of idle clients, such as
// pings, are therefore sent at multiples of alignmentStep on the wall clock, so that one wake-up serves many of them.
// The step is short enough that such a burst does not delay other requests much.

import "time"

const (
	alignmentStep = 50 * time.Millisecond
	// alignedPeriodMin keeps the shift small compared with the period.
	alignedPeriodMin = 20 * alignmentStep
	// alignmentTolerance is the lateness of a timer that the next period makes up for, instead of adding a step.
	alignmentTolerance = alignmentStep / 4
)

// untilAligned returns the time until a period that has begun at start ends on a step.
func untilAligned(start time.Time, period time.Duration) time.Duration {
	if period >= alignedPeriodMin {
		end := start.Add(period)
		pastStep := end.Sub(end.Truncate(alignmentStep))
		period -= pastStep
		if pastStep > alignmentTolerance {
			period += alignmentStep
		}
	}
	return period - time.Since(start)
}
