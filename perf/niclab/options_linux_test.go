package niclab

import (
	"context"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"ringlog/admin/drill/loopdev"
	"ringlog/perf/lab"
)

func prepared(t *testing.T, o Options) Options {
	t.Helper()
	o.Rounds, o.Congestion = 1, []string{"reno"}
	if err := o.Prepare(); err != nil {
		t.Fatal(err)
	}
	return o
}

func TestCalibrationStaysShort(t *testing.T) {
	for _, o := range []Options{{Duration: time.Minute}, {Overrides: []string{"duration=1m", "warm_up=1m"}}} {
		s := prepared(t, o).schedules[0]
		if w := s.calibration[0]; w.Duration.Duration != shortRun || w.WarmUp.Duration != shortRun/2 || s.rows[0].workload.Duration.Duration != time.Minute {
			t.Errorf("calibration of %v after %v, rows of %v", w.Duration, w.WarmUp, s.rows[0].workload.Duration)
		}
	}
}

func TestWatchSpaceReportsLowSpace(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for reserve, want := range map[int64]string{0: "canceled", math.MaxInt64: "MiB free"} {
		if err := watchSpace(ctx, t.TempDir(), reserve); !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestNotesStateTheEffectiveDurability(t *testing.T) {
	for override, durable := range map[string]bool{"acks=all": true, "acks=none": false, "topic_config=flush.messages=1000": false} {
		if notes := reportOf(lab.Result{Workload: prepared(t, Options{Overrides: []string{override}}).schedules[0].rows[0].workload}).Notes; strings.Contains(fmt.Sprint(notes), "durable") != durable {
			t.Errorf("%s: %q", override, notes)
		}
	}
}

func TestVolumesMustFitTheCgroup(t *testing.T) {
	o := prepared(t, Options{MemoryLimit: 1 << 30, Volume: loopdev.Spec{FileSystem: "ext4", Bytes: 1 << 30, BytesPerSecond: 1e6}})
	if o.checkMemory() == nil {
		t.Error("2 GiB fit a limit of 1 GiB")
	}
}
