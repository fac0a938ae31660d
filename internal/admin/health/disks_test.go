package health

import (
	"testing"

	"ringlog/internal/base/features"
)

func TestUsingAnOlderDiskLosesData(t *testing.T) {
	for needsAccept, first := range map[bool]string{true: string(features.ActionRun), false: string(features.ActionRestart)} {
		disk := Disk{Path: "/a/logs", State: "offline", Older: true, NeedsAccept: needsAccept}
		fixes := offlineDisks(&Facts{Brokers: []Broker{{Disks: []Disk{disk}}}})[0].Fixes
		if fixes[0].Steps[1].Action != features.ActionWait || !fixes[1].LosesData || string(fixes[1].Steps[0].Action) != first {
			t.Errorf("%+v has the fixes %+v", disk, fixes)
		}
	}
}
