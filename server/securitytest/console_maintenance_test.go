package securitytest

import (
	"net/http"
	"strings"
)

// consoleRejections has the status of permitted requests that name something invalid or absent.
var consoleRejections = map[string]int{"GET schema": http.StatusNotFound}

var maintenanceParameters = map[string]string{
	"move-partition": "partition=x&topic=none", "cancel-reassignments": "partition=x&topic=none", "elect-leaders": "topic=none", "rebalance": "topic=none",
	"move-replicas": "node=99", "cancel-disk-moves": "node=99", "disk": "node=99", "drain-disk": "node=99", "cancel-drain": "node=99",
	"operation": "id=none", "stop-operation": "id=none", "salvage-entry": "id=none", "export-salvage": "id=none", "replay-salvage": "id=none", "drop-salvage": "id=none",
}

// The maintenance routes are used here without effect. Package consoletest makes their changes.
func init() {
	add := func(method, names string, role consoleRole, status int) {
		for name := range strings.FieldsSeq(names) {
			route := method + " " + name
			page := consolePages[route]
			page.parameters, page.role = maintenanceParameters[name], role
			consolePages[route], consoleRejections[route] = page, status
		}
	}
	const (
		malformed = "move-partition cancel-reassignments create-mirror set-mirror pause-mirror resume-mirror resync-mirror delete-mirror promote-mirror failover-mirror "
		absent    = "elect-leaders cancel-disk-moves cancel-drain "
		previewed = "rebalance move-replicas drain-disk "
		salvage   = "replay-salvage drop-salvage "
	)
	add("GET", malformed+absent+salvage+"operations stop-operation", noACLsRole, 0)
	add("GET", "reassignments disks", describeRole, 0)
	add("GET", previewed+"disk", describeRole, http.StatusNotFound)
	add("GET", "operation salvage-entry export-salvage", noACLsRole, http.StatusNotFound)
	add("POST", malformed, superRole, http.StatusBadRequest)
	add("POST", absent+previewed, superRole, http.StatusNotFound)
	add("POST", salvage+"stop-operation", noACLsRole, http.StatusNotFound)
}
