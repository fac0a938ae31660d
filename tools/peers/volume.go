package main

// Some rows run on limited volumes: one loop device in memory for each node, which the servers share and use in turn.
// Adjacent rows with the same file system and number of nodes keep the volumes and the warmed servers.
// The limits apply only while a run's producers send, so that warming, prefill and cleanup are quick.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"ringlog/internal/base/resources"
	"ringlog/internal/bench/lab"
	"ringlog/internal/bench/pacer"
	"ringlog/internal/drill/loopdev"
)

const (
	volumeBytesPerSecond = 125e6
	volumeDirtyBytes     = 200e6
	// volumeSlack holds the journals, reserved space, dirty pages and the free-space minimum.
	volumeSlack = 1.5e9
	// volumeBrokerMemory is shared by Ringlog's nodes, and leaves room for the volumes.
	volumeBrokerMemory = "2GiB"
	// backlogPageCache is the memory of ringlog-512m.
	backlogPageCache = 512 << 20
	// limitOvertime is how long the limits outlast the measured period while acknowledgements are pending.
	limitOvertime = 5 * time.Second
	// kafkaFsyncDuration is the length of the only run of kafka-fsync, which is far behind the others.
	kafkaFsyncDuration = 10 * time.Second
)

func (r row) onVolume() bool { return r.volume.Limited() }

// sharingDisks returns the leading rows that use the same disks as the first.
func sharingDisks(rows []row) []row {
	for i, r := range rows {
		if r.volume.FileSystem != rows[0].volume.FileSystem || r.onVolume() && r.order() != rows[0].order() {
			return rows[:i]
		}
	}
	return rows
}

// volumeBytes returns the size of a volume that holds any run of the rows.
func (o *options) volumeBytes(rows []row) int64 {
	most := pick(o.profile, 0, 2e9, 2e9) // for warming
	for _, r := range rows {
		w := r.workload
		rate := min(cmp.Or(w.Rate*float64(w.RecordBytes), volumeBytesPerSecond), volumeBytesPerSecond)
		stored := rate*(w.WarmUp.Seconds()+w.Duration.Seconds()) + float64(w.PrefillBytes+w.BacklogBytes)
		if w.PartitionRetention() > 0 {
			stored = min(stored, 3*float64(w.RetentionBytes)) // with active and spare segments
		}
		most = max(most, 1.1*stored)
	}
	return int64(most+volumeSlack) &^ (1<<20 - 1)
}

// mountVolumes makes the volumes for rows that share them, unless they exist.
func (e *experiment) mountVolumes(rows []row) error {
	if !rows[0].onVolume() || e.volumes != nil {
		return nil
	}
	const serverMemory = 2e9 // for each node
	spec, nodes := rows[0].volume, rows[0].workload.Replicas
	spec.Bytes = e.volumeBytes(rows)
	if needed, available := int64(nodes)*(spec.Bytes+serverMemory), memoryFigure("MemAvailable:"); 0 < available && available < needed {
		return fmt.Errorf("the volumes and servers need %d MB of memory, and %d MB are available: shorten the runs with -runs", needed/1e6, available/1e6)
	}
	for node := range nodes {
		log.Printf("making a volume of %d MB with %s", spec.Bytes/1e6, spec.FileSystem)
		volume, err := loopdev.Mount(filepath.Join(e.dataDir, fmt.Sprintf("peers-volume-%d-%d", os.Getpid(), node)), spec)
		if err == nil {
			e.volumes = append(e.volumes, volume)
			err = errors.Join(volume.LimitDevice(spec, volumeDirtyBytes), volume.UnlimitDevice()) // fails before servers are warmed
		}
		if err != nil {
			return errors.Join(fmt.Errorf("make a limited volume: %w", err), e.releaseDisks())
		}
	}
	return nil
}

// releaseDisks stops the servers and removes any volumes.
func (e *experiment) releaseDisks() error {
	e.stopUnused(nil)
	defer func() { e.volumes = nil }()
	return e.eachVolume(func(v *loopdev.Volume) error { return errors.Join(v.Close(), os.Remove(v.Path)) })
}

func (e *experiment) eachVolume(do func(*loopdev.Volume) error) (err error) {
	for _, v := range e.volumes {
		err = errors.Join(err, do(v))
	}
	return err
}

// diskDir is a directory on the disk under test.
func (o *options) diskDir() string {
	if o.volumes != nil {
		return o.volumes[0].Path
	}
	return o.dataDir
}

// placeOnVolume makes a node's data directory a link to its volume, if there are volumes.
func (c *cluster) placeOnVolume(node int, dataDir string) error {
	if c.options.volumes == nil {
		return nil
	}
	dir, err := filepath.Abs(filepath.Join(c.options.volumes[node].Path, filepath.Base(c.dir)))
	if err != nil {
		return err
	}
	c.volumeDirs, c.target.DataDir = append(c.volumeDirs, dir), dir
	return errors.Join(os.Mkdir(dir, 0o755), os.MkdirAll(filepath.Dir(dataDir), 0o755), os.Symlink(dir, dataDir))
}

// runOnVolumes is lab.Run under the limits. It reads the devices' counters itself, because Kafka does not report them.
func (e *experiment) runOnVolumes(ctx context.Context, limits loopdev.Spec, s system, w lab.Workload, target lab.Target, title string) (result lab.Result, err error) {
	if s.isKafka() && w.BacklogBytes > 0 {
		release, failed := loopdev.LimitNewMemory(target.PIDs[0], backlogPageCache)
		if failed != nil {
			return lab.Result{Label: s.name, Workload: w}, failed
		}
		defer func() { err = errors.Join(err, release()) }()
	}
	liftedEarly := false
	target.AroundLoad = func(load func()) error {
		syscall.Sync()
		lift := sync.OnceValue(func() error { return e.eachVolume((*loopdev.Volume).UnlimitDevice) })
		err := e.eachVolume(func(v *loopdev.Volume) error { return v.LimitDevice(limits, volumeDirtyBytes) })
		if err == nil {
			overtime := time.AfterFunc(w.WarmUp.Duration+w.Duration.Duration+limitOvertime, func() { _ = lift() }) // returned below
			load()
			liftedEarly = !overtime.Stop()
		}
		return errors.Join(err, lift())
	}
	var use lab.Evidence
	target.Observe = func(ctx context.Context, period time.Duration) error {
		var paths []string
		for _, v := range e.volumes {
			paths = append(paths, v.Path)
		}
		before := resources.Read(paths...)
		err := pacer.Sleep(ctx, period)
		since, _ := resources.Read(paths...).Since(before)
		use.Brokers = []lab.Witness{{Use: since}}
		return err
	}
	result, err = lab.Run(ctx, w, target, progress(title))
	if result.Device = use.DeviceUse(result.Seconds); liftedEarly {
		result.Notes = append(result.Notes, fmt.Sprintf("the limits were lifted %v after the run, so longer latencies are lower bounds", limitOvertime))
	}
	if err == nil && w.PartitionRetention() > 0 {
		e.addDrift(result)
	}
	return result, err
}

// addDrift records the first and the last fifth of a run.
func (e *experiment) addDrift(result lab.Result) {
	t, seconds := taskRun{experiment: e}, len(result.Series)/5
	add := func(part string, samples []lab.Sample) {
		var megabytes, elapsed float64
		var p99s []float64
		for _, sample := range samples {
			megabytes, elapsed = megabytes+float64(sample.Produce.Bytes)/1e6, elapsed+sample.Seconds
			if latency := sample.Produce.Latency; latency != nil {
				p99s = append(p99s, float64(latency.P99)/1000)
			}
		}
		name := fmt.Sprintf("%s, %s %d s, ", result.Label, part, seconds)
		if t.add(name+"MB/s", megabytes/elapsed); p99s != nil {
			t.add(name+"p99 ms of the median second", lab.Median(p99s))
			t.add(name+"p99 ms of the worst second", slices.Max(p99s))
		}
	}
	add("first", result.Series[:seconds])
	add("last", result.Series[len(result.Series)-seconds:])
}
