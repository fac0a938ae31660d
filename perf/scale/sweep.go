package scale

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/pacing"
	"ringlog/perf/lab"
)

// repeatsMax bounds how often a run is repeated with a longer warm-up.
const repeatsMax = 2

// Trial is one shard count in one round, on new brokers.
type Trial struct {
	Shards int `json:"shards"`
	// ShardsInUse is how many of them had logs at the end of Run, on the broker with the most.
	ShardsInUse int `json:"shards_in_use"`
	// Run gives the throughput and CPU cost. Tracing would distort them, so Traced repeats the load.
	Run    lab.Result `json:"run"`
	Traced lab.Result `json:"traced_run"`
	// DiskBusy is the share of Run during which the device had requests in flight, or 0 if that is unknown.
	DiskBusy float64 `json:"disk_busy"`
	// Profiles has one entry per broker, or none if a trace could not be read.
	Profiles []Profile `json:"profiles"`
}

// Sweep runs the trials of prepared options. With an error, the report covers those that were completed.
func Sweep(ctx context.Context, o Options) (Report, error) {
	trials, err := o.trials(ctx)
	report := newReport(currentMachine(o.CPUQuota), trials)
	report.Settings = o.Settings
	if err != nil {
		report.Error = err.Error()
	}
	return report, err
}

func (o *Options) trials(ctx context.Context) (trials []Trial, _ error) {
	if err := checkFreeSpace(o.Dir, o.DiskBytes); err != nil {
		return nil, err
	}
	basePort, reservation, err := devcluster.ReservePorts()
	if err != nil {
		return nil, err
	}
	defer reservation.Close()
	for round := range o.Rounds {
		for i := range o.Shards {
			shards := o.Shards[(round+i)%len(o.Shards)] // rotated, so that drift of the machine favors no count
			name := fmt.Sprintf("trial %d/%d, %s", len(trials)+1, o.Rounds*len(o.Shards), label(shards))
			trial, err := o.trial(ctx, basePort, shards, func(status string) { o.Progress(name + ", " + status) })
			if err != nil {
				return trials, fmt.Errorf("%s: %w", name, err)
			}
			trials = append(trials, trial)
		}
	}
	return trials, nil
}

func label(shards int) string {
	if shards == 1 {
		return "1 shard"
	}
	return fmt.Sprint(shards, " shards")
}

func (o *Options) trial(sweep context.Context, basePort, shards int, progress func(string)) (t Trial, err error) {
	dir := filepath.Join(o.Dir, "trial")
	var guard sync.WaitGroup
	var cluster *devcluster.Cluster
	ctx, fail := context.WithCancelCause(sweep)
	defer func() {
		err = cmp.Or(context.Cause(ctx), err)
		fail(nil)
		guard.Wait()
		if err != nil && cluster != nil && sweep.Err() == nil {
			err = withLogTails(err, cluster.Nodes)
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}()
	guard.Go(func() { fail(watchSpace(ctx, dir, o.DiskBytes)) })
	options := o.cluster(dir, basePort, shards)
	options.OnExit = func(_ *devcluster.Node, err error) { fail(err) }
	if cluster, err = devcluster.New(options); err != nil {
		return t, err
	}
	progress("starting")
	if err := cluster.Start(ctx); err != nil {
		return t, err
	}
	defer cluster.Kill()
	if err := cluster.AwaitInSync(ctx); err != nil {
		return t, err
	}
	t.Shards = shards
	err = t.measure(ctx, o.Workload, cluster, dir, progress)
	return t, err
}

// withLogTails adds the ends of the logs, which are removed with the trial's data.
func withLogTails(err error, nodes []*devcluster.Node) error {
	const lines = 60
	for _, node := range nodes {
		err = fmt.Errorf("%w\nthe log of node %d, now removed, ended with:\n%s", err, node.ID, node.LogTail(lines))
	}
	return err
}

func (t *Trial) measure(ctx context.Context, w lab.Workload, cluster *devcluster.Cluster, dir string, progress func(string)) (err error) {
	target := lab.Target{Label: label(t.Shards), Brokers: cluster.Brokers(), DataDir: dir, Timeout: 2 * time.Minute}
	for _, node := range cluster.Nodes {
		target.PIDs, target.NativeBrokers = append(target.PIDs, node.PID), append(target.NativeBrokers, node.Native)
	}
	var inUseBefore int
	target.Observe = func(ctx context.Context, period time.Duration) (err error) {
		began, before := time.Now(), lab.DeviceBusyTime(dir)
		if inUseBefore, err = shardsInUse(ctx, cluster.Nodes); err != nil {
			return err
		}
		if err := pacing.Sleep(ctx, period-time.Since(began)); err != nil {
			return err
		}
		t.DiskBusy = min(1, float64(lab.DeviceBusyTime(dir)-before)/float64(time.Since(began)))
		t.ShardsInUse, err = shardsInUse(ctx, cluster.Nodes)
		return err
	}
	for repeats := 0; ; repeats++ {
		if t.Run, err = lab.Run(ctx, w, target, progress); err != nil {
			return err
		}
		if t.ShardsInUse <= inUseBefore || repeats == repeatsMax {
			break
		}
		w.WarmUp.Duration += w.Duration.Duration // the load was still spreading over the shards
	}
	w.Duration.Duration = min(w.Duration.Duration, tracePeriodMax)
	target.Observe = func(ctx context.Context, period time.Duration) error { return recordTraces(ctx, cluster.Nodes, period) }
	if t.Traced, err = lab.Run(ctx, w, target, func(status string) { progress("traced, " + status) }); err != nil {
		return err
	}
	progress("reading traces")
	if t.Profiles, err = readTraces(ctx, cluster.Nodes); err != nil { // as when a newer Go changes the format
		t.Run.Notes = append(t.Run.Notes, "stages were not measured: "+err.Error())
		t.Run.Conditions = lab.WithCaveats(t.Run.Conditions, t.Run.Notes)
	}
	return nil
}
