package cluster

import (
	"slices"
	"strings"
	"testing"

	"ringlog/internal/adminwire"
)

func TestNodeDoesNotReportItselfAsUnreachable(t *testing.T) {
	const own = "127.0.0.1:0" // accepts no connection, like a name with a former address
	for name, configure := range map[string]func(*Options){
		"advertised": func(o *Options) { o.Self.Address = own },
		"by its id":  func(o *Options) { o.Founding.Own = own },
	} {
		var report *adminwire.StartupWait
		n := emptyNode(t, 1, "127.0.0.1:0", "", configure, func(o *Options) {
			o.Seeds, o.Waiting = []string{own, absentSeed}, func(w *adminwire.StartupWait) { report = w }
		})
		_, err := n.survey(t.Context())
		n.reportWait("waiting", err)
		if !slices.Equal(report.Silent, []string{absentSeed}) || strings.Count(report.Reason, "is unreachable") != 1 || !strings.Contains(report.Reason, "this node's address "+own) {
			t.Errorf("%s: %+v", name, report)
		}
	}
}
