package releasetest

// formerTypeNames maps "directory.Type" to the names, separated by blanks, under which the baselines list its JSON
// fields. Add a line when the fields of a type move to a type of another name.
var formerTypeNames = map[string]string{
	"explorer.deployment":   "Deployment",
	"explorer.step":         "Step",
	"clusterstatus.Status":  "status", // the explorer's copy of some fields
	"lagverdict.Report":     "groupRow",
	"groupadmin.Member":     "memberReport",
	"health.Problem":        "problem",
	"httpapi.errorDetail":   "errorBody",
	"offsetreset.Plan":      "resetReport",
	"offsetreset.Row":       "resetOffset resetRow",
	"schemas.Version":       "document",
	"recordline.Line":       "jsonRecord",
	"recordline.Header":     "jsonHeader",
	"console.recordSummary": "recordRow",
	"redrive.Job":           "Redrive",
	"skew.Sample":           "Partition hotPartition",
	"clusterview.Rebalance": "rebalanceShape rebalanceReport",
}
