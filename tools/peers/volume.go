package main

// Some rows run on emulated volumes: one for each node, which the servers share and use in turn.
// Adjacent rows with the same number of nodes keep the volumes and the warmed servers.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"ringlog/internal/base/pacing"
	"ringlog/internal/base/resources"
	"ringlog/perf/lab"
	"ringlog/test/kit/volume"
)

const (
	// volumeSlack holds the journals, reserved space, dirty pages and the free-space minimum of a server.
	volumeSlack = 750e6
	// volumeBrokerMemory is shared by Ringlog's nodes, and leaves room for the volumes.
	volumeBrokerMemory = "2GiB"
	// prefault makes the tail cache of a broker on a volume resident before the runs.
	prefault = "ringlog.tail.prefault=true"
)

func (r row) onVolume() bool { return r.volume != volume.Speed{} }

// memoryOrder is 1 for a row whose servers have their default memory on a volume, and otherwise 0.
func (r row) memoryOrder() int {
	if r.method == replay {
		return 1
	}
	return 0
}

// sharingDisks returns the leading rows that use the same disks and memory settings as the first.
func sharingDisks(rows []row) []row {
	for i, r := range rows {
		if r.onVolume() != rows[0].onVolume() || r.onVolume() && r.order() != rows[0].order() || r.memoryOrder() != rows[0].memoryOrder() {
			return rows[:i]
		}
	}
	return rows
}

// volumeBytes returns the size of a volume that holds any run of the rows.
func volumeBytes(rows []row) int64 {
	most := 2e9 // for warming
	var servers []string
	for _, r := range rows {
		w, limit := r.workload, float64(r.volume.BytesPerSecond)
		rate := min(cmp.Or(w.Rate*float64(w.RecordBytes), limit), limit)
		written := rate * (w.WarmUp.Seconds() + w.Duration.Seconds())
		switch r.method {
		case withNeighbor:
			written = limit * (w.WarmUp.Duration + w.Duration.Duration + neighborMargin).Seconds()
		case longRun: // a partition also has an active segment and a spare one
			written = min(written, cmp.Or(3*float64(w.RetentionBytes), written))
		case compaction: // a broker may keep the old segments until it has written the new ones
			written += float64(w.PrefillBytes)
		case embeddedStore:
			written += storeVolumeBytes
		}
		most = max(most, 1.1*(written+float64(w.PrefillBytes+w.BacklogBytes)))
		for _, s := range r.systems {
			servers = appendNew(servers, s.server)
		}
	}
	return (int64(most) + volumeSlack*int64(max(2, len(servers)))) &^ (1<<20 - 1)
}

// mountVolumes makes the volumes for rows that share them, unless they exist, and gives them the first row's speed.
func (e *experiment) mountVolumes(rows []row) error {
	const serverMemory = 2e9 // for each node
	e.defaultMemory = rows[0].method == replay
	for rows[0].onVolume() && len(e.volumes) < rows[0].workload.Replicas {
		bytes := volumeBytes(rows)
		if needed, available := bytes+serverMemory*int64(rows[0].workload.Replicas), memoryFigure("MemAvailable:"); 0 < available && available < needed {
			return fmt.Errorf("a volume and the servers need %d MB of memory, and %d MB are available: shorten the runs with -runs", needed/1e6, available/1e6)
		}
		log.Printf("making a volume of %d MB", bytes/1e6)
		v, err := volume.Mount(filepath.Join(e.dataDir, fmt.Sprintf("peers-volume-%d-%d", os.Getpid(), len(e.volumes))), "ext4", bytes)
		if err != nil {
			return err
		}
		e.volumes = append(e.volumes, v)
	}
	return e.eachVolume(func(v *volume.Volume) error { return v.SetSpeed(rows[0].volume) })
}

// releaseDisks stops the servers and removes any volumes.
func (e *experiment) releaseDisks() error {
	e.stopUnused(nil)
	defer func() { e.volumes = nil }()
	return e.eachVolume((*volume.Volume).Close)
}

// withoutLimits lifts the volume's limits while a run is prepared, which only saves time.
func (e *experiment) withoutLimits(r row, prepare func() error) error {
	err := e.volumes[0].SetSpeed(volume.Speed{})
	if err == nil {
		err = prepare()
	}
	return errors.Join(err, e.volumes[0].SetSpeed(r.volume))
}

func (e *experiment) eachVolume(do func(*volume.Volume) error) (err error) {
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

// watchVolumes returns a function that reports the volumes' use since this call.
func (e *experiment) watchVolumes() func() *lab.DeviceUse {
	var paths []string
	for _, v := range e.volumes {
		paths = append(paths, v.Path)
	}
	began, before := time.Now(), resources.Read(paths...)
	return func() *lab.DeviceUse {
		since, _ := resources.Read(paths...).Since(before)
		return lab.Evidence{Brokers: []lab.Witness{{Use: since}}}.DeviceUse(time.Since(began).Seconds())
	}
}

// runOnVolumes is lab.Run with the devices' counters, which Kafka does not report.
func (e *experiment) runOnVolumes(ctx context.Context, w lab.Workload, target lab.Target, title string) (lab.Result, error) {
	var use *lab.DeviceUse
	target.Observe = func(ctx context.Context, period time.Duration) error {
		since := e.watchVolumes()
		defer func() { use = since() }()
		return pacing.Sleep(ctx, period)
	}
	result, err := lab.Run(ctx, w, target, progress(title))
	result.Device = use
	return result, err
}
