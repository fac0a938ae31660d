package drill

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

var (
	faultsFlag  = flag.Int("faults", testenv.Volume(3, 300), "faults in TestRandomFaults")
	seedFlag    = flag.Uint64("seed", testenv.Seed(), "seed of the fault schedule")
	compactFlag = flag.Bool("compact", false, "use a compacted topic in TestRandomFaults")
)

// session is shorter than the default so that pauses end sooner. Mistaken fencing on a busy machine is one more fault.
const session = 2 * time.Second

// testPartitions gives each broker at least one partition to lead.
var testPartitions = testenv.Volume[int32](3, 6)

func TestMain(m *testing.M) { ringlogtest.Main(m) }

func testOptions(t testing.TB) Options {
	return Options{Partitions: 6, Log: func(event string) { t.Log(event) }, Cluster: devcluster.Options{
		Binary: ringlogtest.Binary(t), Dir: ringlogtest.KeptOnFailure(t), Nodes: 3,
		Settings: []string{fmt.Sprint("broker.session.timeout.ms=", session.Milliseconds()), "ringlog.journal.bytes=4MiB"},
	}}
}

func expectIntact(t testing.TB, report Report, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	if report.Violated() || report.Acknowledged == 0 {
		t.Fatalf("%+v", report)
	}
}

func TestRandomFaults(t *testing.T) {
	t.Parallel()
	options := testOptions(t)
	options.Compact, options.Partitions, options.Interval = *compactFlag, testPartitions, testenv.Volume(150*time.Millisecond, 50*time.Millisecond)
	report, err := Execute(t.Context(), options, func(_ context.Context, r *Run) error {
		return r.Schedule(*seedFlag, *faultsFlag, ProcessSteps(session))
	})
	expectIntact(t, report, err)
	t.Logf("%+v", report)
}

func TestRollingRestartFailsNoProduce(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	options := testOptions(t)
	options.Compact = true
	report, err := Scenarios["rolling-restart"].Execute(t.Context(), options)
	expectIntact(t, report, err)
	if report.Failed > 0 || report.Acknowledged != report.Sent {
		t.Errorf("%+v", report)
	}
}

// An isolated leader acknowledges acks=1 writes that its successor never sees, and the drill must report them.
func TestIsolatedLeaderLosesLeaderAcks(t *testing.T) {
	t.Parallel()
	options := testOptions(t)
	options.Acks, options.Partitions, options.Interval = AcksLeader, testPartitions, testenv.Volume(100*time.Millisecond, sendInterval)
	options.Cluster.Settings = []string{"ringlog.journal.bytes=4MiB"} // the default session leaves a busy machine time for such writes
	report, err := Scenarios["partition"].Execute(t.Context(), options)
	expectIntact(t, report, err)
	if report.Lost == 0 {
		t.Errorf("no loss reported: %+v", report)
	}
}

// BenchmarkFailover reports the longest write outage of each drill, with default settings.
func BenchmarkFailover(b *testing.B) {
	for _, name := range slices.Sorted(maps.Keys(Scenarios)) {
		b.Run(name, func(b *testing.B) {
			var outages []float64
			var failed int64
			for b.Loop() {
				options := testOptions(b)
				options.Cluster.Settings, options.Log = nil, func(string) {}
				report, err := Scenarios[name].Execute(b.Context(), options)
				expectIntact(b, report, err)
				outages, failed = append(outages, report.UnavailableSeconds), failed+report.Failed
			}
			slices.Sort(outages)
			b.ReportMetric(0, "ns/op")
			b.Logf("outage-s: %g", outages)
			b.ReportMetric(outages[len(outages)/2], "median-s")
			b.ReportMetric(float64(failed), "failed")
		})
	}
}
