package broker

import (
	"cmp"

	"ringlog/internal/base/resources"
	"ringlog/internal/base/stages"
)

// Resources returns the counters from which `ringlog perf run` tells what limited a run.
func (b *Broker) Resources() resources.Reading {
	var directories []string
	var saturated, waited []float64
	for _, disk := range b.node.Disks() {
		saturated = append(saturated, disk.SaturatedFor.Seconds())
		waited = append(waited, disk.WaitedFor.Seconds())
		if disk.Err == nil {
			directories = append(directories, cmp.Or(disk.Directory, b.options.LogDir))
		}
	}
	reading := resources.Read(directories...)
	reading.Saturated, reading.Waited = saturated, waited
	requests, seconds := b.produceStages.Totals()
	reading.Produce = resources.Produce{Requests: float64(requests), Seconds: seconds[stages.Total],
		StorageSeconds: seconds[stages.Queue] + seconds[stages.Fsync], ReplicationSeconds: seconds[stages.Replication]}
	return reading
}
