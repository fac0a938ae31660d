package lab

// A workload that was written for a large cluster could spend an hour filling a small one before it fails.
// These checks reject it before it creates anything. They pass if the brokers do not report their limits.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/stalladmin"
	"ringlog/internal/base/chart"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

// ErrTooLarge means that the cluster cannot hold a workload.
var ErrTooLarge = errors.New("the workload does not fit the cluster")

// reclaimWait is the time in which free space must grow while the brokers delete the topics of an earlier run.
const reclaimWait = 2 * time.Second

func (j *Job) checkCapacity(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	client, err := j.observerClient(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	if err := j.checkPartitions(ctx, client); err != nil {
		return err
	}
	return j.checkSpace(ctx, func() (float64, bool) { return freeBytes(ctx, client) })
}

func (w Workload) checkPartitions(ctx context.Context, client *kgo.Client) error {
	replicas := w.TotalPartitions() * w.Replicas
	needed := replicas + min(1, w.Groups) // groups need an offsets topic
	if needed <= meta.PartitionsPerBrokerMax {
		return nil
	}
	brokers, missing, err := stalladmin.Resources(ctx, client, stallsTimeout)
	allAreRinglog := err == nil && len(missing) == 0
	if !allAreRinglog || needed <= len(brokers)*meta.PartitionsPerBrokerMax {
		return nil
	}
	return fmt.Errorf("%w: it has %d partition replicas, and %d broker(s) hold at most %d each, including those of internal topics; "+
		"add brokers, or lower --set topics=N or --partitions",
		ErrTooLarge, replicas, len(brokers), meta.PartitionsPerBrokerMax)
}

// checkSpace compares what is written before the run with the brokers' free space.
func (w Workload) checkSpace(ctx context.Context, readFree func() (bytes float64, known bool)) error {
	needed, key := float64(w.BacklogBytes+w.PrefillBytes)*float64(w.Replicas), "backlog_bytes"
	if w.PrefillBytes > 0 {
		key = "prefill_bytes"
	}
	boundedByRetention := w.RetentionBytes > 0 && w.Scanners == 0 && w.BacklogBytes == 0
	if needed == 0 || boundedByRetention || w.Compression != "none" || slices.ContainsFunc(w.TopicConfig, maySaveSpace) {
		return nil
	}
	for before := -1.0; ; {
		free, known := readFree()
		if !known || needed <= free {
			return nil
		}
		if free <= before || pacing.Sleep(ctx, reclaimWait) != nil {
			return fmt.Errorf("%w: %s needs %s GB for %d replica(s), and the brokers' disks have %s GB free; add disks, or lower --set %[2]s=N",
				ErrTooLarge, key, chart.Number(needed/1e9), w.Replicas, chart.Number(free/1e9))
		}
		before = free
	}
}

func maySaveSpace(setting string) bool {
	name, _, _ := strings.Cut(setting, "=")
	return slices.Contains([]string{"remote.storage.enable", "compression.type", "cleanup.policy", "retention.bytes", "retention.ms"}, name)
}

// freeBytes is an upper bound, because log directories may share a file system.
func freeBytes(ctx context.Context, client *kgo.Client) (bytes float64, known bool) {
	ctx, cancel := context.WithTimeout(ctx, stallsTimeout)
	defer cancel()
	dirs, err := kadm.NewClient(client).DescribeAllLogDirs(ctx, nil)
	known = err == nil && len(dirs) > 0
	for _, dir := range dirs.Sorted() {
		bytes, known = bytes+float64(dir.UsableBytes), known && dir.TotalBytes > 0
	}
	return bytes, known
}
