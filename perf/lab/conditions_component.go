package lab

// The commands that measure one component run in package perf. This file observes such a run from outside, including
// its preparation, and applies the rules of conditions.go to its report.

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"

	"ringlog/internal/base/resources"
	"ringlog/perf"
)

// Measurement is a run of one component.
type Measurement = func(context.Context) (perf.Report, error)

// OnDirectory adds the conditions of a run in which this process, or a child that it waits for, writes to dir.
func OnDirectory(dir string, measure Measurement) Measurement {
	return func(ctx context.Context) (perf.Report, error) {
		const name = "this command"
		_ = os.MkdirAll(dir, 0o755) // the run does the same, and reports a failure
		before := resources.Read(dir)
		report, err := measure(ctx)
		use, _ := resources.Read(dir).Since(before)
		f := facts{Evidence: Evidence{Brokers: []Witness{{Name: name, Use: use}}}}
		if before.Storage.Volatile {
			f.cluster.InMemory = []string{name}
		}
		f.qualify(&report)
		return report, err
	}
}

// OnTopic adds the conditions of a run on a topic of the target. Without Brokers, the cluster is reported as unchecked.
func OnTopic(target Target, topic string, measure Measurement) Measurement {
	return func(ctx context.Context) (perf.Report, error) {
		watching, abandon := context.WithCancel(ctx)
		defer abandon()
		stop := target.watchTopic(watching, topic)
		report, err := measure(ctx)
		if err != nil { // do not wait for a broker that may be hung
			abandon()
		}
		f := stop()
		f.usesBrokers = true
		f.qualify(&report)
		return report, err
	}
}

func (t Target) watchTopic(ctx context.Context, topic string) (stop func() facts) {
	unwatched := func() facts { return facts{} }
	if len(t.Brokers) == 0 {
		return unwatched
	}
	client, err := t.observerClient(ctx)
	if err != nil {
		return unwatched
	}
	first, storage := readStorage(ctx, client)
	before, partitions := resources.Read(), watchPartitions(ctx, client, []string{topic})
	return func() facts {
		defer client.Close()
		f := facts{cluster: partitions()}
		if f.cluster.merge(storage); !storage.StorageKnown {
			return f
		}
		own, _ := resources.Read().Since(before)
		f.Generators = []Witness{{Name: "generator", Use: own}}
		last, _ := readStorage(ctx, client)
		for _, id := range slices.Sorted(maps.Keys(first)) {
			use, ok := last[id].Since(first[id])
			if !ok {
				return facts{cluster: f.cluster}
			}
			f.Brokers = append(f.Brokers, Witness{Name: fmt.Sprint("broker ", id), Use: use})
		}
		return f
	}
}

// qualify completes f from a report, and sets the report's conditions.
func (f facts) qualify(r *perf.Report) {
	f.seconds, f.stolenCores, f.codec = r.Seconds, r.CPU.Stolen/100, r.Setup.Codec
	f.skipsFsync, f.countsBatchBytes = r.Setup.Durability == perf.Written, r.Setup.Driver != "native"
	if excludesServer := !f.usesBrokers || r.CPU.Server != nil && len(f.Brokers) <= 1; excludesServer && r.Seconds >= evidenceSecondsMin {
		f.otherCores = r.CPU.Foreign / 100
	}
	switch o := r.Parameters.(type) {
	case perf.ProduceOptions:
		f.addLoad(o.Load, r)
	case perf.BareOptions:
		f.addLoad(o.Load, r)
	case perf.DeviceOptions:
		f.skipsFsync = o.Flush == perf.FlushNone
	case perf.ConsumeOptions:
		if o.FromOffset != perf.FromEnd && f.countsBatchBytes {
			f.oldBytes = float64(r.Bytes)
		}
	}
	r.Setup.InMemory, r.Setup.MissingReplicas = len(f.cluster.InMemory) > 0, f.cluster.Replicas-f.cluster.InSync
	r.Setup.Replicas = max(r.Setup.Replicas, f.cluster.Replicas)
	f.derive(&r.Conditions, &r.Notes)
	r.Conditions = WithCaveats(r.Conditions, r.Notes)
}

func (f *facts) addLoad(load perf.Load, r *perf.Report) {
	if f.prebuiltBatches = r.Setup.BatchRecords > 0; f.prebuiltBatches {
		f.batchBytesMax, f.sent.Batches = load.BatchBytes, r.Records/int64(r.Setup.BatchRecords)
		f.sent.Totals = Totals{Records: r.Records, Bytes: r.Records * int64(load.RecordBytes), BatchBytes: r.Bytes}
	}
}
