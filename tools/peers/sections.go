package main

import (
	"slices"
	"strings"
	"time"

	"ringlog/tools/internal/volume"
)

// section is the rows that answer one question of BENCHMARKS.md. Its text is in page.md.tmpl.
type section struct {
	name string
	rows []definition
}

// definition is a published row: a built-in workload with overrides, on some systems. Lists are separated by spaces.
type definition struct {
	name, workload, set, systems string
	// volume is zero for the machine's disk.
	volume volume.Speed
	method method
}

// method is how one run of a row is made.
type method int

const (
	// plainRun is a run of ringlog perf run.
	plainRun method = iota
	javaProducer
	rateSearch
	coldRead
	leaderKill
	leaderFreeze
	// shapedLinks leaves the whole row to ringlog perf nic, which starts its own brokers.
	shapedLinks
)

const (
	// Without retention nothing is recycled, as in the first week of a topic with default settings.
	publishedDefaults = "warm_up=1s duration=4s retention_bytes=0 topic_config=[]"
	// Each producer buffers 10,000 records, as franz-go does by default.
	stock        = "producers=8 keys=1000000 linger=5ms depth=625 "
	javaDefaults = "batch_bytes=16384 linger=5ms "
	// The warm-up lets the dirty pages reach their cap.
	saturating  = "warm_up=3s duration=6s "
	threeCopies = `replicas=3 topic_config=["min.insync.replicas=2"] `

	defaults       = "ringlog kafka"
	bothGuarantees = "ringlog kafka-fsync ringlog-written kafka"
	parts          = "ringlog ringlog-giouring ringlog-gnet ringlog-portable"
)

var (
	fastVolume    = volume.Speed{Latency: time.Millisecond, BytesPerSecond: 250e6, OperationsPerSecond: 16000}
	limitedVolume = volume.Speed{Latency: time.Millisecond, BytesPerSecond: 125e6, OperationsPerSecond: 3000, DirtyBytes: 200e6}
)

var sections = []section{
	{"million", []definition{
		{name: "million-100", workload: "million", set: "record_bytes=100 duration=8s", systems: bothGuarantees},
		{name: "million-consumer", workload: "million", set: "record_bytes=100 duration=8s groups=1", systems: bothGuarantees},
		{name: "million-franz", workload: "client", set: "record_bytes=100 batch_bytes=1000000 depth=1", systems: bothGuarantees},
		{name: "million-java", workload: "client", set: javaDefaults + "record_bytes=100", systems: bothGuarantees, method: javaProducer},
		{name: "million-1000", workload: "million", set: "rate=0", systems: bothGuarantees + " device"},
	}},
	{"latency", []definition{
		{name: "ping", workload: "ping", set: "duration=3s", systems: bothGuarantees + " device"},
		{name: "highest-1000", workload: "latency", set: "rate=0 warm_up=500ms duration=2s", systems: defaults + " ringlog-written", method: rateSearch},
		{name: "volume-ping", workload: "ping", set: "duration=3s batch_bytes=16384", systems: "device", volume: fastVolume},
		{name: "latency-rf1", workload: "latency", set: "duration=3s rate=0 rates=[30000,5000,15000,100000]", systems: bothGuarantees, volume: fastVolume},
		{name: "latency-rf3", workload: "replicated-latency", set: threeCopies + "duration=3s rate=0 rates=[15000,5000,2000]", systems: bothGuarantees, volume: fastVolume},
	}},
	{"niclab", []definition{{name: "links", workload: "bulk", set: "duration=2s", systems: "ringlog", method: shapedLinks}}},
	{"stock", []definition{
		{name: "java-1", workload: "client", set: javaDefaults + "partitions=1", systems: bothGuarantees, volume: fastVolume, method: javaProducer},
		{name: "java-12", workload: "client", set: javaDefaults + "partitions=12", systems: bothGuarantees, volume: fastVolume, method: javaProducer},
		{name: "tailing", workload: "keyed", set: "partitions=120 rate=10000 groups=1 consumers=4", systems: bothGuarantees, volume: fastVolume},
	}},
	{"parts", []definition{
		{name: "parts-bulk", workload: "bulk", set: "duration=3s", systems: parts},
		{name: "parts-ping", workload: "ping", set: "duration=3s", systems: parts},
		{name: "parts-connections", workload: "connections", set: "duration=3s", systems: parts},
		{name: "parts-steady", workload: "latency", set: "duration=3s rate=30000", systems: parts, volume: fastVolume},
	}},
	{"volume", []definition{
		{name: "stock-12", workload: "keyed", set: stock + saturating + "partitions=12 rate=0", systems: bothGuarantees, volume: limitedVolume},
		{name: "stock-120", workload: "keyed", set: stock + saturating + "partitions=120 rate=0", systems: bothGuarantees, volume: limitedVolume},
		{name: "offered-120", workload: "keyed", set: stock + saturating + "partitions=120 rate=70000", systems: "ringlog ringlog-written kafka", volume: limitedVolume},
		{name: "pipelined-12", workload: "partitions", set: saturating + "partitions=12", systems: bothGuarantees, volume: limitedVolume},
	}},
	{"catch-up", []definition{
		{name: "catch-up-12", workload: "partitions", set: "partitions=12 prefill_bytes=1000000000", systems: defaults, volume: fastVolume, method: coldRead},
		{name: "catch-up-600", workload: "partitions", set: "partitions=600 prefill_bytes=1000000000", systems: defaults, volume: fastVolume, method: coldRead},
	}},
	{"cpu", []definition{
		{name: "bulk-new", workload: "bulk", set: "duration=3s", systems: bothGuarantees + " jetstream"},
		{name: "read", workload: "read", set: "duration=3s", systems: "ringlog-written kafka"},
	}},
	{"failover", []definition{
		{name: "leader-frozen", workload: "ping", set: threeCopies, systems: defaults, volume: fastVolume, method: leaderFreeze},
		{name: "leader-killed", workload: "ping", set: threeCopies, systems: defaults, volume: fastVolume, method: leaderKill},
	}},
}

func sectionNames() (names []string) {
	for _, s := range sections {
		names = append(names, s.name)
	}
	return names
}

func (s section) has(row string) bool {
	return slices.ContainsFunc(s.rows, func(d definition) bool { return d.name == row })
}

func definitions() (all []definition) {
	for _, s := range sections {
		all = append(all, s.rows...)
	}
	return all
}

func definitionOf(name string) (definition, bool) {
	for _, d := range definitions() {
		if d.name == name {
			return d, true
		}
	}
	return definition{}, false
}

func (d definition) overrides(p profile) []string {
	if d.name == "" {
		return nil
	}
	return strings.Fields("name=" + d.name + " " + publishedDefaults + " " + d.set + pick(p, " warm_up=50ms duration=200ms", "", " warm_up=5s duration=20s"))
}
