package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"ringlog/admin/doctor/gather"
	"ringlog/admin/endpoint"
	"ringlog/frontend/security"
	"ringlog/internal/base/crashexit"
	"ringlog/internal/base/datadir"
	"ringlog/internal/base/goheap"
	"ringlog/internal/base/logqueue"
	"ringlog/server"
)

func newServe(app *application) *cobra.Command {
	command := &cobra.Command{
		Use:   "serve",
		Short: "Run a broker",
		Long: `Run a broker until it is interrupted. It logs to standard error, as JSON with
--json. A second interrupt, at least a second later, exits immediately; the next
startup then runs recovery.

Settings come from these sources; later ones win: defaults, the --config file
(TOML or Kafka's server.properties), KAFKA_* variables, RINGLOG_* variables,
--set, flags. Kafka's setting names work, and sizes and durations take units
(512MiB, 7d). ringlog settings lists every setting.`,
		Example: `  ringlog serve
  ringlog serve --data-dir /var/lib/ringlog --kafka-addr 0.0.0.0:9092 --advertised-addr log1.example.org:9092
  ringlog serve --config ringlog.toml --set num.partitions=3`,
		Args: exactly(),
	}
	var flags serveFlags
	flags.register(command)
	command.RunE = func(command *cobra.Command, _ []string) error {
		crashexit.Abort()
		config, err := flags.config(app.environ)
		if err != nil {
			return &failure{exitUsage, err, cmp.Or(deniedHint(err), "see: ringlog serve --help, and all settings: ringlog settings")}
		}
		config.Logger = app.brokerLog(config.LogLevel)
		defer logqueue.FlushOnPanic()
		signal.Ignore(syscall.SIGPIPE) // who reads the log may end before the broker, which its next line would end else
		config.Version = buildVersion().withCommit()
		machine := gather.Memory()
		systemBytes, _ := machine.LimitBytes()
		defer goheap.Limit(systemBytes, config.MemoryBytes)()
		if err := server.Run(command.Context(), config); err != nil {
			return explainServe(err, config)
		}
		return nil
	}
	return command
}

// serveFlags are the ways to say how a broker runs: of serve, and of doctor, which asks
// whether it could.
type serveFlags struct {
	file     string
	settings []string
	named    map[string]*settingFlag
}

func (f *serveFlags) register(command *cobra.Command) {
	flags := command.Flags()
	flags.SortFlags = false
	f.named = map[string]*settingFlag{}
	for _, setting := range server.Settings() {
		flag, dotted := strings.CutPrefix(setting.Name, "ringlog.") // ours among Kafka's names
		if dotted {
			flag = strings.ReplaceAll(flag, ".", "-")
		} else if strings.Contains(flag, ".") {
			continue // Kafka's, for --set
		}
		f.named[setting.Name] = addSettingFlag(command, flag, setting.Documentation, setting.Default)
	}
	f.named["node.id"] = addSettingFlag(command, "node-id", "The broker's id in its cluster.", "1")
	flags.StringVarP(&f.file, "config", "c", "", "configuration `file`: TOML, or Kafka's server.properties")
	flags.StringArrayVarP(&f.settings, "set", "s", nil, "any setting as `name=value`; may be repeated")
}

// settingFlag is a flag for one of the server's settings. Its default stays the
// server's: a flag that was not given sets nothing.
type settingFlag struct {
	text  string
	given bool
}

// String, Set and Type implement pflag.Value. What a value may look like is
// the setting's business, so help calls it just that.
func (f *settingFlag) String() string { return f.text }
func (f *settingFlag) Type() string   { return "value" }
func (f *settingFlag) Set(text string) error {
	f.text, f.given = text, true
	return nil
}

func addSettingFlag(command *cobra.Command, name, documentation, byDefault string) *settingFlag {
	f := &settingFlag{}
	command.Flags().Var(f, name, documentation+" (default "+byDefault+")")
	if byDefault == "false" {
		command.Flags().Lookup(name).NoOptDefVal = "true"
	}
	return f
}

// config merges the file, the environment, --set and flags, and reports all faults.
func (f *serveFlags) config(environ []string) (server.Config, error) {
	sources := server.Sources{File: f.file, Environment: environ, Overrides: slices.Clone(f.settings)}
	for _, name := range slices.Sorted(maps.Keys(f.named)) {
		if f.named[name].given {
			sources.Overrides = append(sources.Overrides, name+"="+f.named[name].text)
		}
	}
	return sources.Load()
}

// explainServe says why a broker did not start, or not go on, and what to do.
func explainServe(err error, config server.Config) error {
	f := &failure{code: exitFailed, cause: err}
	var locked *server.LockedError
	var lost *server.UnreadableMetadataError
	switch {
	case errors.Is(err, context.Canceled):
		return &failure{code: exitInterrupted, cause: errors.New("interrupted before the broker was ready")}
	case errors.As(err, &locked) && locked.Read:
		f.hint = "start the broker when ringlog dump has ended, or run dump with --live, which takes no lock"
	case errors.Is(err, server.ErrLocked):
		f.hint = fmt.Sprintf("another broker runs on %s: stop it, or choose another directory with --data-dir", directoryAtFault(err, config))
	case errors.As(err, &lost):
		f.hint = "keep the directory, whose logs may be the last copies\n" + lost.Remedy
	case errors.Is(err, server.ErrMetadataDisk):
		f.hint = "repair and mount that disk, and start the node again; if it is lost, mount an empty one in its place and run ringlog disk replace on it, which keeps the logs on the other disks"
	case errors.Is(err, endpoint.ErrNotLoopback):
		f.code = exitUsage
		f.hint = "use a loopback address such as 127.0.0.1, or --admin-allow-remote with a secured ADMIN listener or on a trusted network"
	case errors.Is(err, security.ErrPeerCertificate):
		f.code = exitUsage
		f.hint = "issue a certificate with the usages serverAuth and clientAuth that names the host of the peer address"
	case datadir.IsFull(err):
		f.hint = fmt.Sprintf("the disk of %s is full: free some space, or lower --journal-bytes (now %d per shard)", directoryAtFault(err, config), max(config.JournalBytes, 0))
	case errors.Is(err, syscall.EROFS):
		f.hint = fmt.Sprintf("the file system of %s is read-only: mount it for writing, and check the kernel log for errors", directoryAtFault(err, config))
	default:
		f.hint = settingHint(err, config)
	}
	return f
}

// settingHint says what to do when the machine refused an address or a directory.
func settingHint(err error, config server.Config) string {
	var setting string
	if blamed, is := errors.AsType[*server.SettingError](err); is {
		setting = blamed.Setting
	}
	address := setting == "kafka-addr" || setting == "admin-addr" || setting == "native-addr" || setting == "http-addr" || setting == "peer-addr"
	_, path := errors.AsType[*fs.PathError](err)
	switch {
	case address && errors.Is(err, syscall.EADDRINUSE):
		return fmt.Sprintf("another process listens there: choose another address with --%s", setting)
	case address && errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Sprintf("this machine does not have that address: choose one of its own with --%s", setting)
	case address && errors.Is(err, syscall.EACCES):
		return fmt.Sprintf("this user may not listen there: choose a port from 1024 on with --%s", setting)
	case setting == "memory" && errors.Is(err, syscall.ENOMEM):
		return "choose a smaller --memory, or lift the address space limit (ulimit -v, vm.overcommit_memory=2)"
	case setting == "ringlog.cpu.affinity":
		return "to run without pinning, use --cpu-affinity off"
	case !address && gather.DeniedBy(err) != "":
		return fmt.Sprintf("%s\nor choose a directory of this user's own with --data-dir\nin a container, make the volume writable for user id %d", deniedHint(err), os.Geteuid())
	case !address && (errors.Is(err, syscall.EACCES) || errors.Is(err, syscall.EPERM)):
		return fmt.Sprintf("look at the owner of %s, or choose another directory with --data-dir", directoryAtFault(err, config))
	case setting == "data-dir" && path:
		return fmt.Sprintf("cannot store data in %s: choose a writable directory with --data-dir", directoryAtFault(err, config))
	}
	return ""
}

// directoryAtFault returns the configured directory that err names, or else the one with the metadata.
func directoryAtFault(err error, config server.Config) string {
	for _, dir := range config.LogDirs {
		if regexp.MustCompile(regexp.QuoteMeta(filepath.Clean(dir)) + `([/: ]|$)`).MatchString(err.Error()) {
			return dir
		}
	}
	return config.MetadataDirectory()
}
