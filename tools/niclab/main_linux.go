// Command niclab checks the predictions of ringlog plan against brokers on
// shaped links. docs/internals/benchmarks.md describes the method.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	"ringlog/internal/testkit/netns"
)

var (
	binary   = pflag.String("ringlog", "bin/ringlog", "broker binary")
	out      = pflag.String("out", "bin/niclab", "directory for the reports and the brokers' temporary data")
	speeds   = pflag.Float64Slice("gbps", []float64{0.25, 1, 2.5, 10}, "link speeds")
	replicas = pflag.IntSlice("replicas", []int{1, 3}, "replication factors, each run on as many brokers")
	groups   = pflag.IntSlice("groups", []int{0, 1, 4, 16}, "numbers of consumer groups")
	codecs   = pflag.StringSlice("codecs", []string{"none", "lz4"}, "compression codecs")
	controls = pflag.StringSlice("congestion", defaultCongestions(), "TCP congestion control algorithms; bbr/reno is BBR on the brokers and Reno on the clients")
	duration = pflag.Duration("duration", 10*time.Second, "measured time of a run; the warm-up is half as long")
	rounds   = pflag.Int("rounds", 3, "repetitions of the calibration and of every row")
)

func main() {
	pflag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "niclab:", err)
		os.Exit(1)
	}
}

func run() error {
	if err := prerequisites(); err != nil {
		return err
	}
	if err := netns.Isolate("tc qdisc add dev v0 root tbf rate 1gbit burst 1mb latency 1ms"); err != nil {
		return fmt.Errorf("network namespaces, bridge, veth and tbf are required: %w", err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := os.MkdirAll(*out, 0o755); err != nil {
		return err
	}
	var all results
	for _, count := range *replicas {
		for _, control := range *controls {
			measured, err := measureCluster(ctx, count, congestion(control))
			if all = append(all, measured...); err != nil {
				return errors.Join(err, all.save())
			}
		}
	}
	fmt.Printf("%s\n%s\n%s\n", all.table().Markdown(), all.tcpTable().Markdown(), generatorNote)
	return all.save()
}

func prerequisites() (missing error) {
	if slices.Min(*speeds) <= 0 || slices.Min(*replicas) < 1 || slices.Min(*groups) < 0 || *rounds < 1 {
		return errors.New("--gbps, --replicas and --rounds must be positive, and --groups not negative")
	}
	if len(*controls) == 0 {
		return errors.New("--congestion needs an algorithm")
	}
	for _, control := range *controls {
		brokers, clients := congestion(control).sides()
		if err := cmp.Or(netns.CheckCongestion(brokers), netns.CheckCongestion(clients)); err != nil {
			return err
		}
	}
	if os.Geteuid() != 0 {
		missing = errors.New("root is required to create network namespaces")
	}
	for tool, source := range map[string]string{"ip": "package iproute2", "tc": "package iproute2", "iperf3": "package iperf3",
		"ss": "package iproute2", "nstat": "package iproute2", "unshare": "package util-linux", "nsenter": "package util-linux", *binary: "make build"} {
		if _, err := exec.LookPath(tool); err != nil {
			missing = errors.Join(missing, fmt.Errorf("%s is missing (%s)", tool, source))
		}
	}
	return missing
}
