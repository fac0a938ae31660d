package console

import (
	"fmt"

	"ringlog/meta"
)

const stoppedSummary = "The operation was stopped, and nothing was undone. A request that was already sent may still take effect, " +
	"moves and cutovers that have begun continue, and throttles and cordons stay. Check the state under Maintenance."

// stopOperation interrupts one of the user's own operations, which may still succeed first. It needs no ACL.
func (c *Console) stopOperation(r *request) (*outcome, error) {
	if r.ReadOnly() {
		return nil, r.requireCluster(meta.OpAlter)
	}
	o, err := c.showOperation(r)
	if err != nil {
		return nil, err
	}
	if o.State != operationRunning {
		return nil, conflict("the operation has already ended; its state is %s", o.State)
	}
	o.stop()
	r.AuditStop(fmt.Sprintf("%s: %s", o.ID, o.Command))
	return &outcome{Operation: o, next: link("operation", "id", o.ID)}, nil
}
