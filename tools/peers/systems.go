package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"ringlog/perf"
	"ringlog/perf/lab"
)

// system is a server and the durability of its topics. Systems with the same server share a cluster.
type system struct {
	name, server string
	durability   perf.Durability
	start        func(context.Context, *cluster) error
}

const defaultSystems = "ringlog,ringlog-written,kafka,kafka-fsync,jetstream,jetstream-fsync,bare"

var systems = []system{
	{"ringlog", "ringlog", perf.Durable, startCandidate()},
	{"ringlog-written", "ringlog", perf.Written, startCandidate()},
	{"ringlog-native", "ringlog", perf.Durable, startCandidate()},
	{"ringlog-fresh", "ringlog-fresh", perf.Durable, startCandidate()},
	{"ringlog-512m", "ringlog-512m", perf.Durable, startCandidate("memory=512MiB")},
	{"ringlog-portable", "ringlog-portable", perf.Durable, startCandidate("io=portable")},
	{"ringlog-giouring", "ringlog-giouring", perf.Durable, startCandidate("io=giouring")},
	{"ringlog-gnet", "ringlog-gnet", perf.Durable, startCandidate("ringlog.network.engine=gnet")},
	{"ringlog-2shards", "ringlog-2shards", perf.Durable, startCandidate("shards=2")},
	{"ringlog-2shards-written", "ringlog-2shards", perf.Written, startCandidate("shards=2")},
	{"ringlog-1shard", "ringlog-1shard", perf.Durable, startCandidate("shards=1")},
	{"ringlog-4shards", "ringlog-4shards", perf.Durable, startCandidate("shards=4")},
	{"ringlog-8shards", "ringlog-8shards", perf.Durable, startCandidate("shards=8")},
	{"ringlog-pinned", "ringlog-pinned", perf.Durable, startOn(lastCore, startCandidate())},
	{"kafka-pinned", "kafka-pinned", perf.Written, startOn(lastCore, startKafka)},
	{"ringlog-one-core", "ringlog-one-core", perf.Durable, startOn(firstCore, startCandidate())},
	{"baseline", "baseline", perf.Durable, startBaseline},
	{"baseline-written", "baseline", perf.Written, startBaseline},
	{"kafka", "kafka", perf.Written, startKafka},
	{"kafka-fsync", "kafka", perf.Durable, startKafka},
	{"ringlog-tls", "ringlog-tls", perf.Written, withTLS(startCandidate())},
	{"ringlog-tls-durable", "ringlog-tls", perf.Durable, withTLS(startCandidate())},
	{"ringlog-2shards-tls-durable", "ringlog-2shards-tls", perf.Durable, withTLS(startCandidate("shards=2"))},
	{"baseline-tls", "baseline-tls", perf.Written, withTLS(startBaseline)},
	{"kafka-tls", "kafka", perf.Written, startKafka},
	{"jetstream", "jetstream", perf.Written, startJetStream("")},
	{"jetstream-fsync", "jetstream-fsync", perf.Durable, startJetStream("sync_interval: always")},
	{"ringlog-redis", "ringlog-redis", perf.Durable, startRedisExample},
	{"ringlog-lines", "ringlog-lines", perf.Written, startLineExample},
	{"redis-fsync", "redis", perf.Durable, startRedis},
	{"bare", "bare", perf.Durable, startBare(perf.Recycled)},
	{"bare-new", "bare-new", perf.Durable, startBare(perf.Fresh)},
	{"device", "device", perf.Durable, func(context.Context, *cluster) error { return nil }},
}

// pairings are the comparisons reported, as candidate and baseline:
// default against default, fsync against fsync, and neither with fsync.
var pairings = [][2]string{
	{"ringlog", "kafka"}, {"ringlog", "kafka-fsync"}, {"ringlog-written", "kafka"}, {"ringlog-fresh", "kafka"}, {"ringlog-portable", "kafka"},
	{"ringlog-512m", "kafka"}, {"ringlog", "jetstream"}, {"ringlog", "jetstream-fsync"}, {"ringlog-written", "jetstream"},
	{"ringlog", "bare"}, {"ringlog", "bare-new"}, {"ringlog-written", "ringlog"}, {"ringlog-portable", "ringlog"},
	{"ringlog-giouring", "ringlog"}, {"ringlog-gnet", "ringlog"}, {"ringlog-one-core", "ringlog"}, {"ringlog", "baseline"}, {"ringlog-written", "baseline-written"},
	{"ringlog-tls-durable", "kafka-tls"}, {"ringlog-tls", "kafka-tls"}, {"ringlog-tls", "baseline-tls"},
	{"ringlog-2shards", "kafka"}, {"ringlog-2shards-tls-durable", "kafka-tls"}, {"ringlog-2shards", "ringlog"}, {"ringlog-2shards-written", "ringlog-written"},
	{"ringlog-pinned", "kafka-pinned"}, {"ringlog-4shards", "ringlog-1shard"}, {"ringlog-8shards", "ringlog-1shard"},
	{"ringlog-native", "ringlog"}, {"ringlog-native", "kafka"}, {"ringlog-native", "kafka-fsync"}, {"ringlog-redis", "redis-fsync"},
	{"ringlog-lines", "jetstream"},
}

func systemNames() (names []string) {
	for _, s := range systems {
		names = append(names, s.name)
	}
	return names
}

func (o *options) selectedSystems() (selected []system, _ error) {
	names := o.systems
	if names == "" {
		if names = defaultSystems; o.hasBaseline() {
			names = "ringlog,baseline"
		}
	}
	for _, name := range appendNew(nil, strings.Split(names, ",")...) {
		index := slices.Index(systemNames(), name)
		if index < 0 {
			return nil, fmt.Errorf("unknown system %q (available: %s)", name, strings.Join(systemNames(), ", "))
		}
		if strings.HasPrefix(name, "baseline") && !o.hasBaseline() {
			return nil, fmt.Errorf("system %s requires -baseline or -baseline-set", name)
		}
		selected = append(selected, systems[index])
	}
	return selected, nil
}

func (o *options) hasBaseline() bool { return o.baseline.binary != "" || o.baseline.settings != nil }

func (s system) isKafka() bool { return strings.HasPrefix(s.server, "kafka") }

func (s system) isJetStream() bool { return strings.HasPrefix(s.server, "jetstream") }

// isDevice is true for the system that writes to the disk without a server.
func (s system) isDevice() bool { return s.server == "device" }

func (s system) usesTLS() bool { return strings.Contains(s.name, "-tls") }

// usesNativeClient systems run a workload with the native protocol in place of its own.
func (s system) usesNativeClient() bool { return s.name == "ringlog-native" }

func (s system) speaksRedis() bool { return s.server == "redis" || s.server == "ringlog-redis" }

func (s system) speaksLines() bool { return s.server == "ringlog-lines" }

func (s system) speaksKafka() bool {
	return !s.isDevice() && !s.speaksRedis() && !s.speaksLines() && !strings.HasPrefix(s.server, "bare") && !s.isJetStream()
}

// fresh systems get a new server for each run, which is not warmed.
func (s system) fresh() bool { return s.server == "ringlog-fresh" }

// pinsLoad systems get their load from the first core. They run on that core too, or have the last one to themselves.
func (s system) pinsLoad() bool {
	return s.server == "ringlog-one-core" || strings.HasSuffix(s.server, "-pinned")
}

func (s system) supports(w lab.Workload) bool {
	if s.usesTLS() {
		return w.Replicas == 1 && (w.Protocol == "raw" || w.Protocol == "kafka")
	}
	if s.usesNativeClient() {
		return w.Topics <= 1 && w.BacklogBytes == 0
	}
	switch s.server {
	case "redis", "ringlog-redis":
		return produceOnly(w) && w.Replicas == 1 && !w.Steps()[0].Paced()
	case "device":
		return produceOnly(w) && w.Replicas == 1 && !w.Steps()[0].Paced()
	case "bare", "bare-new":
		return produceOnly(w) && w.Replicas == 1 && w.Protocol == "raw"
	case "jetstream", "jetstream-fsync":
		plainConsumers := w.BacklogBytes == 0 && w.ConsumerCost.Duration == 0
		return w.Compression == "none" && w.Acks.Code != 0 && w.Topics <= 1 && plainConsumers
	case "kafka", "kafka-pinned":
		return w.Protocol == "raw" || w.Protocol == "kafka"
	}
	return true
}

func produceOnly(w lab.Workload) bool { return w.Groups == 0 && w.PrefillBytes == 0 }
