package scheduler

import (
	"cmp"
	"math"
	"time"
)

// brake lowers the rate of transfers while they delay commits in ways that their own latency does not show: through a
// volatile cache that commits must flush, through discards, or by taking the CPU on a fast device.
//
// It compares the geometric mean of the commit times with a baseline. That mean follows the median, and also rises when a
// notable part of the commits is far slower.
type brake struct {
	rate     float64 // in Operation.Cost a second; 0 while it is released
	least    float64
	baseline float64 // in seconds

	commits commitTimes // that have not been judged
}

type commitTimes struct {
	count int
	logs  float64 // sum of the logarithms of their seconds
}

func (c *commitTimes) add(o commitTimes) {
	c.count += o.count
	c.logs += o.logs
}

// Committed takes the time from the write of a frame until its acknowledgement.
func (s *Shard) Committed(took time.Duration) {
	s.lastCommit = took
	if s.fastestCommit == 0 || took < s.fastestCommit {
		s.fastestCommit = max(took, 1)
	}
	s.sample.commits.add(commitTimes{1, math.Log(max(took, time.Microsecond).Seconds())})
}

// endPeriod takes the commits of a period in which writes did not queue, the recent rate of transfers, and the idle time
// of a read. Commits may always take as long as that, since it rises with them when the device itself slows down.
func (b *brake) endPeriod(commits commitTimes, transfers float64, read time.Duration) {
	b.commits.add(commits)
	if b.commits.count < judgedCommits {
		return
	}
	mean := math.Exp(b.commits.logs / float64(b.commits.count))
	b.commits = commitTimes{}
	b.baseline = cmp.Or(b.baseline, mean)
	usual := max(b.baseline, read.Seconds())
	slow := mean > usual*slowCommitGain+transferSlack.Seconds()
	blameless := transfers < brakeRateMin || b.rate > 0 && b.rate <= b.least // then the load or the device has changed
	if blameless || mean < b.baseline {
		b.baseline += (mean - b.baseline) / smoothing
	}
	switch {
	case slow && !blameless && b.rate == 0:
		b.least = max(transfers/BackgroundShare, brakeRateMin)
		b.rate = max(transfers*brakeCut, b.least)
	case slow && !blameless:
		b.rate = max(min(b.rate, transfers)*brakeCut, b.least)
	case b.rate > 2*transfers:
		b.rate = 0
	case mean*steadyShare < usual: // no delay is left
		b.rate /= brakeCut
	case !slow:
		b.rate *= brakeRelease
	}
}
