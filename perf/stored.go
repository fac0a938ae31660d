package perf

// With acks=none, a generator counts what it has sent. A broker cannot report a rejected batch, and at most closes the
// connection. So after such a run, the growth of the logs must show that the records were stored.

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ringlog/internal/base/pacing"
	"ringlog/perf/watchdog"
)

// ErrNotStored is returned when the logs lack records that were sent without acknowledgements.
var ErrNotStored = errors.New("perf: records were sent but not stored")

const (
	// storedShareMin allows for the last requests of a run, which closing a connection can discard.
	storedShareMin = 0.99
	// storedPatience is for how long the logs may stand still before the rest counts as lost.
	storedPatience = 3 * time.Second
	storedInterval = 100 * time.Millisecond
)

// RecordCounter returns the sum of the end offsets of a run's partitions.
type RecordCounter func(ctx context.Context) (int64, error)

// CheckStored returns the error of a run that has sent records with acks=none to logs that had before records. Missing
// records replace runErr, which would only show closed connections, unless that is a timeout.
func CheckStored(ctx context.Context, count RecordCounter, before, sent int64, runErr error) error {
	if ctx.Err() != nil || errors.Is(runErr, ErrNotStored) || errors.Is(runErr, watchdog.ErrTimeout) {
		return runErr
	}
	for stored, grew := int64(0), time.Now(); ; {
		total, err := count(ctx)
		switch {
		case err != nil && runErr == nil:
			return fmt.Errorf("perf: counting the stored records: %w", err)
		case err != nil || float64(total-before) >= storedShareMin*float64(sent):
			return runErr
		case total-before > stored:
			stored, grew = total-before, time.Now()
		case time.Since(grew) >= storedPatience:
			return fmt.Errorf("%w: the brokers have %d of %d", ErrNotStored, stored, sent)
		}
		if err := pacing.Sleep(ctx, storedInterval); err != nil {
			return err
		}
	}
}

// generateChecked calls generate, which fills report, and applies CheckStored if the load has no acknowledgements.
func generateChecked(ctx context.Context, load *Load, report *Report, count RecordCounter, generate func() error) error {
	if load.Acks != 0 {
		return generate()
	}
	before, err := count(ctx)
	if err != nil {
		return err
	}
	err = generate()
	return CheckStored(ctx, count, before, report.Records, err)
}
