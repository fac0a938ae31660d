package server

// A node that is removed while it runs says whether its directories can be deleted. It decides by what they hold, because
// a decommission does not check a node that is cut off, and ignores unlisted logs.

import (
	"os"

	"ringlog/internal/adminwire"
)

// brokerIsEvacuated implements cluster.Services.Evacuated. It waits for no disk.
func (s *Server) brokerIsEvacuated() bool {
	for _, disk := range s.engine.Disks() {
		if disk.Err != nil || len(s.engine.LogsOn(disk.Index)) > 0 {
			return false
		}
	}
	return !mayHoldOnlyCopy(s.broker.Repair().Report().Counts()) && len(s.broker.Repair().Salvage.Store.KeptFiles()) == 0
}

// mayHoldOnlyCopy is true for any salvage that is not known to be replayed.
func mayHoldOnlyCopy(c adminwire.SalvageCounts) bool {
	return c.Unresolved.Entries+c.Accepted.Entries+c.Unconfirmed.Entries+c.Interrupted.Entries+c.UnreadDisks > 0
}

// controllerIsEvacuated is false for a former broker, whose logs a dedicated controller does not inspect.
func (s *Server) controllerIsEvacuated() bool {
	entries, err := os.ReadDir(LogsDirectory(s.config.DataDir))
	return err == nil && len(entries) == 0 && s.identity.disks == ""
}
