package main

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// usageError returns why a command line is rejected before its command runs, or "".
func usageError(t *testing.T, name string, flags ...string) string {
	command := findCommand(t, name)
	err := command.ParseFlags(flags)
	if err == nil {
		err = checkFlags(command, command.Flags().Args())
	}
	if err == nil {
		return ""
	}
	return err.Error()
}

// A switch with one of these names replaces what its command does, so the command must say which flags still apply.
func TestEveryModeListsItsFlags(t *testing.T) {
	documented(func(command *cobra.Command) {
		name := subcommandPath(command)
		for _, mode := range []string{"cancel", "list", "verify"} {
			if command.Flags().Lookup(mode) == nil {
				continue
			}
			at := slices.IndexFunc(flagRules[name], func(r flagRule) bool { return r.flag == mode && r.only != nil })
			if at < 0 {
				t.Errorf("%s: flagRules does not say which flags apply with --%s", name, mode)
				continue
			}
			command.LocalFlags().VisitAll(func(flag *pflag.Flag) {
				value := map[string]string{"bool": "true", "duration": "7s"}[flag.Value.Type()]
				if value == "" {
					value = "7"
				}
				applies := flag.Name == mode || slices.Contains(flagsOfEveryMode, flag.Name) || slices.Contains(flagRules[name][at].only, flag.Name)
				if got := usageError(t, name, "--"+mode, "--"+flag.Name+"="+value); (got == "") != applies {
					t.Errorf("%s --%s --%s: %q", name, mode, flag.Name, got)
				}
			})
		}
	})
}

func TestFlagRulesNameFlags(t *testing.T) {
	for name, rules := range flagRules {
		for _, rule := range rules {
			for _, term := range slices.Concat([]string{rule.flag}, rule.needs, rule.excludes, rule.only) {
				if flag, _, _ := strings.Cut(term, "="); term != anArgument && findCommand(t, name).Flag(flag) == nil {
					t.Errorf("%s has no --%s", name, flag)
				}
			}
		}
	}
}

func TestNoSelectionIsEmpty(t *testing.T) {
	documented(func(command *cobra.Command) {
		name := subcommandPath(command)
		for _, selecting := range selectingFlags {
			if command.Flags().Lookup(selecting) != nil && usageError(t, name, "--"+selecting+"=") == "" {
				t.Errorf("%s takes an empty --%s", name, selecting)
			}
		}
	})
}

func TestNoFlagIsReplacedByARepeat(t *testing.T) {
	samples := [][2]string{{"1", "2"}, {"1s", "2s"}, {"true", "false"}, {"1MB/s", "2MB/s"}, {"4000000001", "4000000002"}}
	documented(func(command *cobra.Command) {
		command.Flags().VisitAll(func(flag *pflag.Flag) {
			name, kind := subcommandPath(command), flag.Value.Type()
			isList := strings.HasSuffix(kind, "Slice") || strings.HasSuffix(kind, "Array") || strings.Contains(flag.Usage, "(repeatable)")
			if isList || takesLastValue(command, flag) {
				return
			}
			for _, values := range samples {
				flags := findCommand(t, name).Flags()
				if flags.Set(flag.Name, values[0]) != nil {
					continue
				}
				if err := flags.Set(flag.Name, values[0]); err != nil {
					t.Errorf("%s rejects the same --%s twice: %v", name, flag.Name, err)
				}
				if _, rejected := errors.AsType[repeatedFlagError](flags.Set(flag.Name, values[1])); !rejected {
					t.Errorf("%s ignores the first of two --%s", name, flag.Name)
				}
				return
			}
			t.Errorf("%s: no sample suits --%s", name, flag.Name)
		})
	})
}

func TestHarmlessRepeatsAreAccepted(t *testing.T) {
	for name, flags := range map[string]string{
		"topic list":   "--brokers a:1 -b b:1 --timeout 1s --timeout 2s --json --json=false",
		"produce":      "--linger 60s --linger 1m",
		"serve":        "--admin-addr off --memory 1GiB --admin-addr 127.0.0.1:0",
		"perf run":     "--set partitions=1 --set groups=2",
		"topic create": "--config a=1 --config b=2",
	} {
		if got := usageError(t, name, strings.Fields(flags)...); got != "" {
			t.Errorf("%s %s: %s", name, flags, got)
		}
	}
}

func TestRepeatedFlagIsNotQuoted(t *testing.T) {
	_, complaint, code := script{}.execute(t, nil, "produce", "t", "--key", "a-secret", "--key", "b-secret", "--no-such-flag")
	if code != exitUsage || !strings.Contains(complaint, "--key takes one value") || strings.Contains(complaint, "secret") {
		t.Errorf("exit code %d: %s", code, complaint)
	}
}

func TestFlagsWithoutEffectAreRejected(t *testing.T) {
	s := terminal{t, script{variables: map[string]string{"RINGLOG_BROKERS": "127.0.0.1:1"}}}
	for line, want := range map[string]string{
		"disk move t --broker 1 --cancel --dry-run":                  "--cancel cannot be used with --dry-run",
		"cluster balance --cancel --throttle 1MB":                    "--cancel cannot be used with --throttle",
		"cluster balance --execute --topic=":                         "--topic must not be empty",
		"consume t --reader-timeout 1s":                              "--reader-timeout needs --group or --queue",
		"consume t --json -k :":                                      "--key-delimiter cannot be used with --json",
		"consume t --key-format hex":                                 "--key-format needs",
		"consume t --queue=":                                         "--queue must not be empty",
		"consume t --filter a --filter b":                            "one value",
		"dump --verify --from 5":                                     "--verify cannot be used with --from",
		"serve -c secure.toml --config base.toml":                    "--config takes one value",
		"doctor -c secure.toml -c base.toml":                         "--config takes one value",
		"topic trim t --to 7d --to 0s":                               "--to takes one value",
		"dump --records":                                             "--records needs an argument",
		"dump t --include-aborted":                                   "--include-aborted needs --records",
		"perf run --list bulk":                                       "--list cannot be used with an argument",
		"perf run bulk --dry-run --html report.html":                 "--dry-run cannot be used with --html",
		"plan --local-retention 7h":                                  "--local-retention needs --tiered",
		"topic create t --set retention.ms=1d --set retention.ms=2d": "is repeated",
		"topic alter t --partitions 0 --set retention.ms=1d":         "not a valid partition count",
		"produce t --linger -1s":                                     "is negative",
		"plan --window 1m":                                           "--window needs --brokers",
		"produce t --input json -k :":                                "--key-delimiter cannot be used with --input json",
		"produce t --input json --keep-partitions -p 1":              "--keep-partitions cannot be used with --partition",
		"quota set --user a --user b producer_byte_rate=1M":          "one value",
		"topic alter t --set retention.ms=7ms --force":               "--force needs --partitions",
	} {
		t.Run(line, func(t *testing.T) { terminal{t, s.script}.expect(line, "", exitUsage, want) })
	}
}
