package sim

import "fmt"

// invariant names a row of the table in README.md.
type invariant string

const (
	oneLeader     invariant = "one-leader"
	acknowledged  invariant = "acknowledged"
	electable     invariant = "electable"
	agreement     invariant = "agreement"
	noRegression  invariant = "no-regression"
	highWatermark invariant = "high-watermark"
	progress      invariant = "progress"
	fencing       invariant = "fencing"
	lease         invariant = "lease"
	idempotence   invariant = "idempotence"
	groupOffsets  invariant = "group-offsets"
	metadata      invariant = "metadata"
	deletion      invariant = "deletion"
	liveness      invariant = "liveness"

	abortedRead      invariant = "aborted-read"
	tornTransaction  invariant = "torn-transaction"
	lostWrite        invariant = "lost-write"
	stuckTransaction invariant = "stuck-transaction"
	falseLoss        invariant = "false-loss"
)

// violate ends the run after the current event.
func (w *world) violate(broken invariant, format string, args ...any) {
	if w.violated == "" && (w.hunted == "" || w.hunted == broken) {
		w.violated, w.violation = broken, fmt.Sprintf("%s violated at %v: %s", broken, w.now, fmt.Sprintf(format, args...))
	}
}
