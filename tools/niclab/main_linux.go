// Command niclab runs the lab of ringlog perf nic on a larger matrix, with iperf3
// and TCP statistics. docs/internals/performance.md describes the method.
//
// A second table of the report has retransmissions and shaper drops for the clients and each broker, and the median
// congestion window, pacing rate and round-trip time of their sending connections. results.json has every TCP counter
// that changed and five samples of "ss --info" per connection, under rounds[].tcp.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	"ringlog/perf"
	"ringlog/perf/lab"
	"ringlog/perf/niclab"
)

var (
	binary   = pflag.String("ringlog", "bin/ringlog", "broker binary")
	out      = pflag.String("out", "bin/niclab", "directory for the reports and the brokers' temporary data")
	speeds   = pflag.Float64Slice("gbps", []float64{0.25, 1, 2.5, 10}, "link speeds")
	replicas = pflag.IntSlice("replicas", []int{1, 3}, "replication factors, each run on as many brokers")
	groups   = pflag.IntSlice("groups", []int{0, 1, 4, 16}, "numbers of consumer groups")
	codecs   = pflag.StringSlice("codecs", []string{"none", "lz4"}, "compression codecs")
	controls = pflag.StringSlice("congestion", slices.Compact([]string{perf.CurrentEnvironment().Congestion, "reno"}), "TCP congestion control algorithms; bbr/reno is BBR on the brokers and Reno on the clients")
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
	options := niclab.Options{Binary: *binary, Dir: *out, Gbps: *speeds, Replicas: *replicas, Groups: *groups, Codecs: *codecs,
		Congestion: *controls, Duration: *duration, Rounds: *rounds, Diagnose: true,
		Progress: func(status string) { fmt.Fprintln(os.Stderr, status) }}
	if err := options.Prepare(); err != nil {
		return err
	}
	if err := options.Isolate(); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := os.MkdirAll(*out, 0o755); err != nil {
		return err
	}
	report, err := niclab.Run(ctx, options)
	if len(report.Rows) == 0 {
		return err
	}
	tables := report.Details()
	for _, table := range tables {
		fmt.Println(table.Markdown())
	}
	fmt.Println(strings.Join(report.Notes, "\n"))
	return errors.Join(err, lab.Save(filepath.Join(*out, "report.html"), report.Page().WriteHTML),
		os.WriteFile(filepath.Join(*out, "report.md"), []byte(tables[0].Markdown()), 0o644),
		lab.Save(filepath.Join(*out, "results.json"), func(w io.Writer) error { return json.NewEncoder(w).Encode(report.Rows) }))
}
