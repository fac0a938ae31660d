package health

import (
	"slices"
	"strings"
	"testing"

	"ringlog/internal/adminwire"
)

func TestDivergedDiskHasNoLosslessFix(t *testing.T) {
	disk := Disk{Path: "/a/logs", State: "offline", Older: true, NeedsAccept: true, Diverged: true}
	fixes := offlineDisks(&Facts{Brokers: []Broker{{Disks: []Disk{disk}}}})[0].Fixes
	if slices.ContainsFunc(fixes, func(f fix) bool { return !f.LosesData }) || !slices.Contains(fixes[0].Steps[2].Command, "accept") {
		t.Errorf("%+v", fixes)
	}
}

func TestOtherContentsAreNoDeviceFault(t *testing.T) {
	disk := Disk{Path: "/a/logs", State: "offline", Reopens: true, OtherContents: true}
	p := offlineDisks(&Facts{Brokers: []Broker{{Disks: []Disk{disk}}}})[0]
	if p.Fixes[1].Steps[1].Action != adminwire.ActionRestart || !strings.Contains(p.Remedy, "ringlog disk replace /a") {
		t.Errorf("%+v", p)
	}
}

func TestUsingAnOlderDiskLosesData(t *testing.T) {
	for needsAccept, first := range map[bool]string{true: string(adminwire.ActionRun), false: string(adminwire.ActionRestart)} {
		disk := Disk{Path: "/a/logs", State: "offline", Older: true, NeedsAccept: needsAccept}
		fixes := offlineDisks(&Facts{Brokers: []Broker{{Disks: []Disk{disk}}}})[0].Fixes
		if (fixes[0].Steps[1].Action == adminwire.ActionWait) != needsAccept || !fixes[1].LosesData || string(fixes[1].Steps[0].Action) != first {
			t.Errorf("%+v has the fixes %+v", disk, fixes)
		}
	}
}

func TestLosslessStartupAfterAFaultFollowsAnExport(t *testing.T) {
	brokers := []Broker{{FailedLogs: 1}, {FailedLogs: 1, Disks: []Disk{{Reopens: true}}}, {Down: "fenced"}, {Failure: "e"}}
	for _, d := range []Disk{{}, {Reopens: true}, {OtherContents: true}, {Older: true}, {Older: true, NeedsAccept: true}} {
		d.State = adminwire.DiskOffline
		brokers = append(brokers, Broker{Disks: []Disk{d}})
	}
	for _, b := range brokers {
		for _, f := range Judge(Facts{Brokers: []Broker{b}})[0].Fixes {
			at := slices.IndexFunc(f.Steps, func(s step) bool { return s.Action == adminwire.ActionStart || s.Action == adminwire.ActionRestart })
			exported := at > 0 && f.Steps[at-1].Note == exportUnreplicated(b.ID).Note
			if at >= 0 && !exported && (!f.LosesData || f.Loss == restartLoss) && f.When != "its disks are lost" {
				t.Errorf("this fix can lose acks=1 records: %v", f)
			}
		}
	}
}

func TestUnprovenCopyIsNotCalledOlder(t *testing.T) {
	if cause := (Disk{Older: true, MayBeComplete: true}).offlineCause(); !strings.Contains(cause, "may be older") {
		t.Error(cause)
	}
}
