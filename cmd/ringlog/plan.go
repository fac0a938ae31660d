package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ringlog/admin/sizing"
	"ringlog/admin/traffic"
	"ringlog/perf/calibrate"
	"ringlog/perf/lab"
)

type planCommand struct {
	*application
	flags               *pflag.FlagSet
	preset, htmlPath    string
	measured            []string
	window              time.Duration
	derive, sensitivity bool
	details             bool
}

// planFlagGroups has the first flag of each group.
var planFlagGroups = map[string]string{
	"rate":            "Workload",
	"partitions":      "Partitions and batches",
	"tiered":          "Tiered storage and zones",
	"nic":             "Broker hardware",
	"nodes":           "",
	"utilization":     "Margins",
	"record-overhead": "Costs that --measured sets",
	"ms-per-record":   "Clients and failures (for --details; they do not change the answer)",
	"broker-price":    "Prices and alternatives (for --details; they do not change the answer)",
	"brokers":         "Taking the workload from a running cluster",
}

func newPlan(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "plan [FILE.toml]",
		Short: "Size a cluster for a workload",
		Long: `Compute how many brokers a workload needs, or with --nodes what a number of brokers can carry,
and which resource binds. Inputs come from, in rising precedence:
--preset, --measured, the cluster at --brokers, a TOML file with the flags' names as keys, and flags.
GB is 10^9 bytes, GiB is 2^30 bytes, and Gbps counts bits.`,
		Example: `  ringlog plan --rate 200k --groups 3 --nic 1Gbps,10Gbps
  ringlog plan --nodes 3 --nic 1Gbps --disk-size 8TB
  ringlog plan --producers 50 --partitions 120 --disk-throughput 125MB/s --disk-iops 3000
  ringlog plan --preset tiered --explain
  ringlog plan fleet.toml --measured run.json --html plan.html
  ringlog plan --brokers 127.0.0.1:9092 --peak 3`,
	}
	flags := command.Flags()
	p := planCommand{application: app, flags: flags}
	flags.StringVar(&p.preset, "preset", "", "start from the inputs of an `example`: 1gbps, 25gbps or tiered")
	flags.StringArrayVar(&p.measured, "measured", nil, "take disk, CPU and protocol costs from a JSON `file` of ringlog perf run, nic, scale, produce, device or bare; repeatable")
	flags.BoolVar(&p.details, "details", false, "show every input, note and figure")
	flags.BoolVar(&p.derive, "explain", false, "show the inputs, formula and unit of each figure")
	flags.BoolVar(&p.sensitivity, "sensitivity", false, "divide and multiply each input by ten")
	flags.StringVar(&p.htmlPath, "html", "", "write a self-contained page with plots to `file`")
	for _, field := range sizing.Fields {
		if field.Unit == sizing.Switch {
			flags.Bool(field.Flag(), field.Default == "true", field.Help)
		} else {
			flags.String(currentFlagName("plan", field.Flag()), field.Default, field.Help)
		}
	}
	app.clientFlags(command)
	flags.DurationVar(&p.window, "window", 5*time.Second, "how long to observe the cluster given with --brokers")
	groupFlags(flags, planFlagGroups)
	command.RunE = app.runs(p.execute)
	return command
}

func (p *planCommand) execute(ctx context.Context, paths []string) error {
	if err := checkReportPaths(slices.Concat(paths, p.measured), p.htmlPath); err != nil {
		return err
	}
	base, explicit, err := p.readInputs(paths)
	if err != nil {
		return usageErrorf("%w", err)
	}
	observed, err := p.observe(ctx)
	if err != nil {
		return err
	}
	plans, err := sizing.Evaluate(slices.Concat(base, observed, explicit)...)
	if err != nil {
		return usageErrorf("%w", err)
	}
	if p.sensitivity {
		for _, plan := range plans {
			plan.Vary()
		}
	}
	page := plans.Report(p.derive)
	if err := lab.Save(p.htmlPath, page.WriteHTML); err != nil {
		return err
	}
	return p.print(map[string]sizing.Plans{"plans": plans}, func() {
		sections := plans.Summary()
		if p.details || p.derive {
			sections = page.Sections
		}
		for i, section := range sections {
			for _, line := range section.Text {
				fmt.Fprintln(p.output, printable(line))
			}
			if len(section.Text) > 0 && i < len(sections)-1 {
				fmt.Fprintln(p.output)
			}
			for _, figures := range section.Tables {
				p.printResults(figures, nil)
			}
		}
	})
}

// readInputs returns the inputs that an observed workload overrides, and those that override it.
func (p *planCommand) readInputs(paths []string) (base, explicit []sizing.Assignment, err error) {
	if p.preset != "" {
		if base, err = sizing.Preset(p.preset); err != nil {
			return nil, nil, err
		}
	}
	for _, path := range paths {
		if len(p.measured) > 0 && !strings.HasSuffix(path, ".toml") { // --measured a.json b.json
			p.measured = append(p.measured, path)
			continue
		}
		file, err := sizing.ReadFile(path)
		if err != nil {
			return nil, nil, err
		}
		explicit = append(explicit, file...)
	}
	for _, field := range sizing.Fields {
		if flag := p.flags.Lookup(currentFlagName("plan", field.Flag())); flag.Changed {
			explicit = append(explicit, sizing.Assignment{Name: field.Flag(), Text: flag.Value.String(), Source: "--" + usedFlagName(flag)})
		}
	}
	measured, err := calibrate.FromReports(p.measured)
	return append(base, measured...), explicit, err
}

func (p *planCommand) observe(ctx context.Context) ([]sizing.Assignment, error) {
	switch {
	case !p.flags.Changed("brokers"):
		return nil, nil
	case strings.Trim(p.brokers, "0123456789") == "":
		return nil, usageErrorf("--brokers takes a cluster's address; give a number of brokers with --nodes")
	case p.window <= 0:
		return nil, usageErrorf("--window must be positive")
	}
	client, err := p.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	defer p.progress("observing", p.window)()
	workload, err := traffic.Observer{Client: client, Window: p.window}.Workload(ctx)
	return sizing.Assign("cluster", workload), err
}
