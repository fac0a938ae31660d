package lab

// This file translates a workload of the OpenMessaging Benchmark (OMB). Each step takes the keys
// that it understands from the file. What is left over, or honored only in part, becomes a caveat.

import (
	"cmp"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// ombKeys is the number of distinct keys that OMB's key distributors use.
const ombKeys = 10_000

func (w *Workload) decodeOpenMessaging(path string, text []byte) (origins map[string]string, _ []caveat, _ error) {
	f, err := parseYAML(path, text)
	if err != nil {
		return nil, nil, err
	}
	f.require("topics", "partitionsPerTopic", "messageSize", "producersPerTopic", "testDurationMinutes")
	w.Name = strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
	w.Description = f.text("name", "description")
	w.Topics, w.Partitions = f.count("topics", "topics"), f.count("partitionsPerTopic", "partitions")
	w.WarmUp.Duration = time.Duration(f.number("warmupDurationMinutes", "warm_up", 1, 1e6) * float64(time.Minute))
	w.Duration.Duration = time.Duration(f.number("testDurationMinutes", "duration", 0, 1e6) * float64(time.Minute))
	w.importProducers(f)
	w.importValues(f)
	w.importConsumers(f)
	f.reportUnused()
	return f.origins, f.caveats, f.err
}

func (w *Workload) importProducers(f *yamlFile) {
	w.Producers = w.Topics * f.count("producersPerTopic", "producers")
	// OMB keeps client settings in a driver file. These are the Java producer's defaults,
	// except that its buffers of 32 MiB shrink to about 256 MiB in total.
	w.Protocol, w.BatchBytes, w.Linger.Duration = "kafka", 16<<10, 5*time.Millisecond
	w.Depth = max(5, 16384/max(8, w.Producers))
	if w.Rate = f.number("producerRate", "rate", 0, math.MaxInt32); w.Rate == 0 {
		f.caveat("producerRate", "rate", "0 runs unpaced; --rate max searches for the highest sustained rate")
	}
	switch strings.ToUpper(f.text("keyDistributor", "keys")) {
	case "", "NO_KEY":
	case "RANDOM_NANO":
		w.Keys = ombKeys
	case "KEY_ROUND_ROBIN":
		w.Keys = ombKeys
		f.caveat("keyDistributor", "keys", "keys are drawn at random, not in turn")
	default:
		f.fail("keyDistributor", "must be NO_KEY, KEY_ROUND_ROBIN or RANDOM_NANO")
	}
}

func (w *Workload) importValues(f *yamlFile) {
	w.RecordBytes = f.count("messageSize", "record_bytes")
	if f.flag("useRandomizedPayloads") {
		w.Compressibility = 1 - f.number("randomBytesRatio", "compressibility", 0, 1)
	} else if name := f.text("payloadFile", "payload_file"); name != "" {
		w.PayloadFile, w.PayloadWhole = findPayload(name, f.path), true
	}
}

func (w *Workload) importConsumers(f *yamlFile) {
	w.Groups = f.count("subscriptionsPerTopic", "groups")
	members := f.count("consumerPerSubscription", "consumers")
	switch {
	case w.Groups == 0:
	case members == 0:
		w.Groups = 0
		f.caveat("subscriptionsPerTopic", "groups", "nothing is consumed without consumerPerSubscription")
	case members > w.Partitions:
		f.caveat("consumerPerSubscription", "consumers", "only one consumer per partition is started")
		fallthrough
	default:
		w.Consumers = w.Topics * members
	}
	// OMB adds up the backlogs of the subscriptions.
	w.BacklogBytes = int64(f.number("consumerBacklogSizeGB", "backlog_bytes", 0, 1<<20)*(1<<30)) / int64(cmp.Or(w.Groups, 1))
	if w.BacklogBytes > 0 {
		f.caveat("testDurationMinutes", "duration", "it includes the drain instead of following it, and the backlog is written first, unpaced")
	}
	if f.number("backlogDrainRatio", "", 1, 1) != 1 {
		f.caveat("backlogDrainRatio", "", "the whole backlog is drained")
	}
}

// findPayload looks in the working directory, as OMB does. OMB runs in the root of its checkout,
// so the workload's directory and those above it come next.
func findPayload(name, workload string) string {
	if _, err := os.Stat(name); err == nil || filepath.IsAbs(name) {
		return name
	}
	dir, _ := filepath.Abs(workload) // empty on failure, which ends the search
	for dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return filepath.Join(dir, name)
		}
	}
	return name
}
