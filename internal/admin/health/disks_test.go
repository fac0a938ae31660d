package health

import (
	"slices"
	"strings"
	"testing"

	"ringlog/internal/base/features"
)

func TestDivergedDiskHasNoLosslessFix(t *testing.T) {
	disk := Disk{Path: "/a/logs", State: "offline", Older: true, NeedsAccept: true, Diverged: true}
	fixes := offlineDisks(&Facts{Brokers: []Broker{{Disks: []Disk{disk}}}})[0].Fixes
	if slices.ContainsFunc(fixes, func(f fix) bool { return !f.LosesData }) || !slices.Contains(fixes[0].Steps[1].Command, "accept") {
		t.Errorf("%+v", fixes)
	}
}

func TestOtherContentsAreNoDeviceFault(t *testing.T) {
	disk := Disk{Path: "/a/logs", State: "offline", Reopens: true, OtherContents: true}
	p := offlineDisks(&Facts{Brokers: []Broker{{Disks: []Disk{disk}}}})[0]
	if p.Fixes[1].Steps[0].Action != features.ActionRestart || !strings.Contains(p.Remedy, "ringlog disk replace /a") {
		t.Errorf("%+v", p)
	}
}

func TestUsingAnOlderDiskLosesData(t *testing.T) {
	for needsAccept, first := range map[bool]string{true: string(features.ActionRun), false: string(features.ActionRestart)} {
		disk := Disk{Path: "/a/logs", State: "offline", Older: true, NeedsAccept: needsAccept}
		fixes := offlineDisks(&Facts{Brokers: []Broker{{Disks: []Disk{disk}}}})[0].Fixes
		if (fixes[0].Steps[1].Action == features.ActionWait) != needsAccept || !fixes[1].LosesData || string(fixes[1].Steps[0].Action) != first {
			t.Errorf("%+v has the fixes %+v", disk, fixes)
		}
	}
}

func TestUnprovenCopyIsNotCalledOlder(t *testing.T) {
	if cause := (Disk{Older: true, MayBeComplete: true}).offlineCause(); !strings.Contains(cause, "may be older") {
		t.Error(cause)
	}
}
