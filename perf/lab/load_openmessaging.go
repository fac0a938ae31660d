package lab

// This file translates a workload of the OpenMessaging Benchmark (OMB). Each step takes the keys
// that it understands from the file. What is left over, or honored only in part, becomes a caveat.

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	// ombKeys is the number of distinct keys that OMB's key distributors use.
	ombKeys = 10_000
	// ombUnpacedRate is the producerRate with which OMB's own workloads ask for as much as possible.
	ombUnpacedRate = 10_000_000
)

// ombFile keeps the counts per topic, which become totals only after the command line's overrides.
type ombFile struct {
	*yamlFile
	producersPerTopic, consumersPerTopic int
}

func (w *Workload) decodeOpenMessaging(path string, text []byte) (origins map[string]string, _ *ombFile, _ error) {
	parsed, err := parseYAML(path, text)
	if err != nil {
		return nil, nil, err
	}
	f := &ombFile{yamlFile: parsed}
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
	return f.origins, f, f.err
}

// finish derives what depends on keys that the command line may have replaced.
func (f *ombFile) finish(w *Workload) {
	if f.origins["producers"] != commandLine {
		w.Producers = f.producers(*w)
	}
	if f.origins["consumers"] != commandLine && w.Groups > 0 {
		w.Consumers = f.consumers(*w)
	}
	if f.origins["depth"] != commandLine {
		w.Depth = w.stockDepth()
	}
	for _, c := range f.caveats {
		if f.origins[c.key] != commandLine {
			w.Caveats = append(w.Caveats, c.text)
		}
	}
}

func (w *Workload) importProducers(f *ombFile) {
	f.producersPerTopic = f.count("producersPerTopic", "producers")
	// OMB keeps client settings in a driver file. These are the Java producer's defaults.
	w.Protocol, w.BatchBytes, w.Linger.Duration = "kafka", 16<<10, 5*time.Millisecond
	if w.Rate = f.number("producerRate", "rate", 0, math.MaxInt64); w.Rate == 0 || w.Rate >= ombUnpacedRate {
		f.caveat("producerRate", "rate", fmt.Sprintf("%.0f runs unpaced, so latency includes the wait in full buffers; "+
			"--rate max finds the highest sustained rate and its latency, and --rate N offers exactly N", w.Rate))
		w.Rate = 0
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

func (w *Workload) importValues(f *ombFile) {
	w.RecordBytes = f.count("messageSize", "record_bytes")
	if f.flag("useRandomizedPayloads") {
		w.Compressibility = 1 - f.number("randomBytesRatio", "compressibility", 0, 1)
	} else if name := f.text("payloadFile", "payload_file"); name != "" {
		w.PayloadFile, w.PayloadWhole = findPayload(name, f.path), true
	}
}

func (w *Workload) importConsumers(f *ombFile) {
	w.Groups = f.count("subscriptionsPerTopic", "groups")
	f.consumersPerTopic = f.count("consumerPerSubscription", "consumers")
	if w.Groups > 0 && f.consumersPerTopic == 0 {
		w.Groups = 0
		f.caveat("subscriptionsPerTopic", "groups", "nothing is consumed without consumerPerSubscription")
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
