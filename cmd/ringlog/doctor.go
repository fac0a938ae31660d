package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ringlog/admin/doctor"
	"ringlog/admin/doctor/gather"
	"ringlog/internal/auth/clientauth"
	"ringlog/internal/base/hostport"
	"ringlog/server"
)

// doctorReport is what doctor found; --json prints it as it is.
type doctorReport struct {
	Level    doctor.Level     `json:"level"` // the worst of the findings
	Warnings int              `json:"warnings"`
	Errors   int              `json:"errors"`
	Settings string           `json:"settings"` // where those that were checked come from
	Findings []doctor.Finding `json:"findings"`
	Facts    *doctor.Facts    `json:"facts"` // what they were judged by
}

func newDoctor(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "doctor",
		Short: "Check this machine, the configuration and a running broker",
		Long: `Check whether this machine suits a broker with the given settings: kernel,
io_uring, sandbox restrictions, resource limits, file systems, disk space,
memory, CPUs, clock and advertised addresses. If a broker is running, also check
its health and that its advertised addresses reach it.

doctor takes the flags of serve and changes nothing. Without any, in the
container image, it checks the settings of the node that runs in the container.
Each finding has a cause and a remedy. The exit code is 7 for warnings and 8 for
errors. Findings print as they come, and a check that waits 8 seconds for a disk
is an error.

io_uring is unavailable on macOS, FreeBSD, Linux before 5.15 and in most
containers. The broker then uses ordinary system calls, with the same
durability.`,
		Example: `  ringlog doctor
  ringlog doctor --data-dir /var/lib/ringlog --kafka-addr 0.0.0.0:9092 --advertised-addr log1.example.org:9092
  ringlog doctor --config ringlog.toml --json | jq -r '.findings[] | select(.level != "ok") | .do'`,
		Args: exactly(),
	}
	var (
		flags   serveFlags
		all     bool
		brokers string
		timeout time.Duration
	)
	flags.register(command)
	command.Flags().StringVarP(&brokers, "brokers", "b", app.variable("RINGLOG_BROKERS"),
		"comma-separated `addresses` of a running broker (or set RINGLOG_BROKERS); default: the configured listener")
	command.Flags().DurationVar(&timeout, "timeout", 3*time.Second, "timeout for each request; above 8s, also for each check")
	command.Flags().BoolVar(&all, "all", false, "also show the checks that passed")
	app.optionalSecurityFlags(command)
	command.RunE = app.runs(func(ctx context.Context, _ []string) error {
		app.brokers, app.timeout = brokers, timeout // whose defaults are not those of the other commands
		if _, err := hostport.ParseList(brokers, hostport.KafkaPort); err != nil {
			return usageErrorf("--brokers: %w", err)
		}
		// A variable is there for clients too, and says nothing of whether a broker should run by now.
		report := app.examine(ctx, &flags, brokers != "" && command.Flags().Changed("brokers"))
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := app.print(report, func() { app.printDoctor(report, all) }); err != nil {
			return err
		}
		switch report.Level {
		case doctor.Error:
			return &failure{code: exitErrors, cause: fmt.Errorf("%s and %s", count(report.Errors, "error"), count(report.Warnings, "warning"))}
		case doctor.Warning:
			return &failure{code: exitWarnings, cause: errors.New(count(report.Warnings, "warning"))}
		}
		return nil
	})
	return command
}

// doctorOptions returns what a configuration needs, which depends on its directories. err is that of loading it.
func doctorOptions(config server.Config, err error) (options gather.Options, needs server.Needs) {
	options.DataDir = config.MetadataDirectory()
	if err == nil {
		if needs, err = config.Needs(); err == nil {
			options.LogsDir = server.LogsDirectory(options.DataDir)
			options.Config = doctor.Config{IO: config.IO, DisableZeroCopy: config.DisableZeroCopy, MemoryBytes: needs.MemoryBytes, JournalBytes: needs.JournalBytes,
				Files: needs.Files, FilesMin: needs.FilesMin, Threads: needs.Threads, Shards: needs.Shards, Listen: needs.Listen, Advertised: needs.Advertised,
				PeerCertificateFault: needs.PeerCertificateFault, PeerCertificateRisk: needs.PeerCertificateRisk}
		}
	}
	if err != nil {
		options.Config = doctor.Config{Fault: err.Error(), DeniedBy: gather.DeniedBy(err)}
	}
	return options, needs
}

// examine gathers the facts and judges them. named says that a broker was asked for, and not only looked for.
func (app *application) examine(ctx context.Context, flags *serveFlags, named bool) doctorReport {
	e := &examination{limit: max(stepTimeout, app.timeout), laterLimit: app.timeout, show: app.printFinding}
	e.facts = *gather.Facts(ctx, gather.Options{}) // touches no disk
	e.publish(hostChecks...)
	settings := "the flags, the environment and the defaults"
	if flags.file != "" {
		settings = "the flags, the environment, the file " + flags.file + " and the defaults"
	}
	if !flags.given() {
		settings = "the environment and the defaults"
		if e.node = app.findContainerNode(ctx); e.node != nil {
			flags, settings = &e.node.flags, fmt.Sprintf("the node that runs in this container (process %d)", e.node.pid)
			_ = os.Chdir(e.node.workingDirectory()) // only its user may, and commands usually start there
		}
	}
	var config server.Config
	var fault error
	subject := "the configuration and " + cmp.Or(flags.named["data-dir"].text, "its data directories") // loading reads their identity
	if e.step(ctx, "config", subject, func(*doctor.Facts) { config, fault = flags.config(app.environ) }) {
		owner := e.examineConfigured(ctx, &config, fault)
		e.facts.Broker.WithoutSettings = named && e.node == nil && !flags.given()
		e.publish(storageChecks...)
		e.examineStartup(ctx, &config)
		app.examineRunning(ctx, e, &config, owner, named)
	} else {
		e.skip("the settings could not be read in time", slices.Concat(configuredChecks, []string{"broker"}, brokerChecks)...)
	}
	e.publish()
	findings := doctor.Examine(&e.facts)
	return doctorReport{Settings: settings, Level: doctor.Worst(findings), Warnings: doctor.Count(findings, doctor.Warning),
		Errors: doctor.Count(findings, doctor.Error), Findings: findings, Facts: &e.facts}
}

// examineConfigured runs the steps that may wait for a data directory, and returns its owner if that is known.
func (e *examination) examineConfigured(ctx context.Context, config *server.Config, fault error) (owner *server.Owner) {
	var options gather.Options
	var needs server.Needs
	if !e.step(ctx, "data-dir", strings.Join(config.Directories(), ", "), func(*doctor.Facts) { options, needs = doctorOptions(*config, fault) }) {
		if len(config.Directories()) > 1 { // find out which one hangs
			for _, path := range config.Directories() {
				e.step(ctx, "disk", path, func(*doctor.Facts) { gather.Directory(path, server.LogsDirectory(path), config.IO) })
			}
		}
		e.skip("a data directory does not respond", configuredChecks...)
		return nil
	}
	e.facts, e.needs = *gather.Facts(ctx, gather.Options{Config: options.Config}), needs
	e.publish(machineChecks...)
	var found *server.Owner
	options.Config.Listen = "" // the addresses are already checked
	if e.step(ctx, "data-dir", options.DataDir, func(facts *doctor.Facts) {
		with := gather.Facts(ctx, options)
		facts.Directory, facts.Ring, facts.Clock = with.Directory, with.Ring, with.Clock
		found = examineOwner(&facts.Directory)
	}) {
		owner = found
	} else {
		e.skip("the data directory does not respond", "file-system", "mount", "direct-io", "device", "space", "inodes")
	}
	if options.Config.Fault != "" {
		e.skip("the settings are invalid", configuredChecks...)
		return owner
	}
	e.facts.Config.KeptFreeBytes = config.KeptFreeBytes(e.facts.Directory.TotalBytes)
	e.step(ctx, "numa", "the devices' NUMA nodes", func(facts *doctor.Facts) { facts.Placement = config.Placement(ctx) })
	e.step(ctx, "config", "the settings", func(facts *doctor.Facts) {
		for _, warning := range config.Warnings(ctx) {
			facts.Settings = append(facts.Settings, doctor.SettingProblem(warning))
		}
	})
	e.examineDisks(ctx, config)
	return owner
}

// examineRunning asks a running broker. Each request has its own timeout.
func (app *application) examineRunning(ctx context.Context, e *examination, config *server.Config, owner *server.Owner, named bool) {
	facts := &e.facts
	facts.Broker.Named = named
	lacksSecurity := e.needs.NeedsTLS && app.auth.TLS == nil || e.needs.NeedsSASL && app.auth.SASL == nil
	isOpen := !e.needs.NeedsTLS && !e.needs.NeedsSASL
	if app.brokers == "" && (isOpen || lacksSecurity) { // the login is for another listener, so no port gets it
		app.auth = clientauth.Config{}
	}
	if app.brokers == "" && lacksSecurity && facts.Directory.Holder != "" {
		facts.Broker.Skipped = "the listener needs TLS or SASL; pass --command-config to check the cluster too"
	}
	if app.brokers == "" {
		app.brokers = facts.Config.Advertised
	}
	if app.brokers == "" {
		app.brokers = facts.Config.Listen
	}
	var clusterID string
	if app.brokers != "" && facts.Broker.Skipped == "" {
		clusterID = app.examineBroker(ctx, &facts.Broker, owner)
	}
	if e.node != nil {
		app.examineContainerHealth(ctx, &facts.Broker)
	} else if config.AdminAddr != server.AdminOff && (facts.Directory.Holder != "" || facts.Broker.Refusal == "") {
		app.examineHealth(ctx, &facts.Broker, config.AdminAddr, clusterID)
	}
	switch b := &facts.Broker; {
	case b.Skipped != "":
		e.skip(b.Skipped, brokerChecks...)
	case b.Refusal != "" && (named || !facts.NoBroker()):
		e.skip("no response from "+b.Asked, brokerChecks...)
	}
}

// examineOwner finds out whose data a directory holds and who uses it. It returns the former, nil when nobody is known.
func examineOwner(d *doctor.Directory) (known *server.Owner) {
	if !d.Exists || d.Error != "" {
		return nil
	}
	owner, err := server.ReadOwner(d.Path)
	switch {
	case err == nil:
		known = &owner
		d.Owner = fmt.Sprintf("broker %d of cluster %s", owner.NodeID, owner.ClusterID)
	case !errors.Is(err, os.ErrNotExist):
		d.Error, d.DeniedBy = err.Error(), gather.DeniedBy(err)
		return nil
	}
	if d.HasData, err = server.HasData(d.Path); err != nil {
		d.Error, d.DeniedBy = err.Error(), gather.DeniedBy(err)
		return known
	}
	release, err := server.HoldDirectory(d.Path)
	var locked *server.LockedError
	switch {
	case errors.As(err, &locked):
		d.Holder = locked.Holder
	case err != nil:
		d.Error, d.DeniedBy = err.Error(), gather.DeniedBy(err)
	default:
		if err := release(); err != nil {
			d.Error, d.DeniedBy = err.Error(), gather.DeniedBy(err)
		}
	}
	return known
}

// printFinding writes a warning or an error with its remedy.
func (app *application) printFinding(finding doctor.Finding) {
	if !app.json && finding.Level != doctor.OK {
		fmt.Fprintf(app.output, "%s %s: %s\n", strings.ToUpper(finding.Level.String()), finding.Check, escapeControls(finding.Seen))
		fmt.Fprintf(app.output, "    why: %s\n    do:  %s\n", finding.Why, escapeControls(finding.Do))
	}
}

// printDoctor ends the report with the checks that were left out, and those that passed.
func (app *application) printDoctor(report doctorReport, all bool) {
	fmt.Fprintf(app.output, "checked the settings of %s\n", report.Settings)
	var passed [][]string
	var reasons []string
	skipped := map[string][]string{}
	for _, finding := range report.Findings {
		switch {
		case finding.Level != doctor.OK: // already shown
		case !finding.NotChecked:
			passed = append(passed, []string{"ok", finding.Check, finding.Seen})
		default:
			if skipped[finding.Seen] == nil {
				reasons = append(reasons, finding.Seen)
			}
			skipped[finding.Seen] = append(skipped[finding.Seen], finding.Check)
		}
	}
	if report.Level == doctor.OK || all {
		table(app.output, passed)
	} else {
		fmt.Fprintf(app.output, "%s passed (--all shows them)\n", count(len(passed), "check"))
		if report.Facts.NoBroker() && !report.Facts.Broker.Named { // else an error has said it
			fmt.Fprintf(app.output, "no broker runs with these settings: no response from %s\n", report.Facts.Broker.Asked)
		}
	}
	for _, reason := range reasons {
		fmt.Fprintf(app.output, "SKIPPED %s: %s\n", strings.Join(skipped[reason], ", "), escapeControls(reason))
	}
}
