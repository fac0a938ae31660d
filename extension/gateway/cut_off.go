package gateway

// A broker that is cut off, also by its own hung disk, may not know that it has been replaced. A reader that waits
// there would get empty pages while the new leader has records, so its read fails instead. Stored records are still
// served, and a read that does not wait is not affected, because this may be the last running broker.

import (
	"context"
	"time"

	"ringlog/broker"
	"ringlog/extension"
)

var errCutOff = fail(extension.ErrUnavailable, "this broker cannot reach the metadata quorum or its replicas, so another one may have newer records")

// failIfCutOff returns errCutOff if cutOff holds for broker.CutOffTimeout, and nil as soon as it does not.
func (g *Gateway) failIfCutOff(ctx context.Context, cutOff func() bool) error {
	for deadline := time.Now().Add(broker.CutOffTimeout); cutOff(); {
		if !time.Now().Before(deadline) {
			return errCutOff
		}
		if err := g.sleep(ctx, retryPauseMax); err != nil {
			return err
		}
	}
	return nil
}
