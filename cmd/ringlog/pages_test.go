package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var (
	fencedCode = regexp.MustCompile("(?s)```(\\w*)\n(.*?)```")
	inlineCode = regexp.MustCompile("`([^`]+)`")
	// computedValue matches the value of a flag that the shell supplies.
	computedValue = regexp.MustCompile(`(--[\w-]+) "?\$(?:\w+|\([^)]*\))"?`)
	// invocation matches the arguments of ringlog where a shell expects a command.
	invocation = regexp.MustCompile(`(?m)(?:^|[|;&(]|\$ )\s*(?:sudo |\w+=\S+ )*(?:\S*/)?ringlog ((?:'[^']*'|[^|;&<>#)\n])+)`)
)

var commandPaths = sync.OnceValue(func() (paths []string) {
	documented(func(command *cobra.Command) { paths = append(paths, command.CommandPath()) })
	return paths
})

// checkCommand resolves a command line without running it. One that is not complete may lack arguments and have
// placeholders as values, as in a sentence.
func checkCommand(line string, complete bool) error {
	root := newRoot(&application{environment: environment{variable: func(string) string { return "" }}})
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	command, rest, err := root.Find(splitArguments(strings.ReplaceAll(line, `"`, "'")))
	if err != nil {
		return err
	}
	command.InitDefaultHelpFlag()
	command.InitDefaultVersionFlag()
	if complete {
		return errors.Join(command.ParseFlags(rest), command.ValidateArgs(command.Flags().Args()), checkSubcommand(command))
	}
	err = command.Flags().ParseAll(rest, func(*pflag.Flag, string) error { return nil })
	if _, lacksValue := errors.AsType[*pflag.ValueRequiredError](err); lacksValue {
		err = nil
	}
	return errors.Join(err, checkSubcommand(command))
}

// checkSubcommand rejects an argument of a command whose usage has only subcommands.
func checkSubcommand(command *cobra.Command) error {
	if rest := command.Flags().Args(); len(rest) > 0 && command.HasSubCommands() && command.Use == command.Name() && rest[0] != "COMMAND" {
		return fmt.Errorf("%s has no command %q", command.CommandPath(), rest[0])
	}
	return nil
}

// checkPageCommands returns a result for each command on a page. Inline code may leave out the program's name.
func checkPageCommands(page string) (results []error) {
	check := func(code string, complete bool) {
		code = computedValue.ReplaceAllString(code, "$1 1")
		for _, match := range invocation.FindAllStringSubmatch(strings.NewReplacer("\\\n", " ", " 2>", " >").Replace(code), -1) {
			err := checkCommand(match[1], complete)
			if err != nil {
				err = fmt.Errorf("ringlog %s: %w", match[1], err)
			}
			results = append(results, err)
		}
	}
	for _, match := range fencedCode.FindAllStringSubmatch(page, -1) {
		if slices.Contains([]string{"", "sh", "bash", "console"}, match[1]) {
			check(match[2], true)
		}
	}
	for _, match := range inlineCode.FindAllStringSubmatch(fencedCode.ReplaceAllString(page, ""), -1) {
		words := append([]string{"ringlog"}, strings.Fields(match[1])...)
		named := func(count int) bool { return slices.Contains(commandPaths(), strings.Join(words[:count], " ")) }
		if len(words) < 3 || !named(3) && !(named(2) && strings.HasPrefix(words[2], "--")) {
			words = words[1:]
		}
		check(strings.Join(words, " "), false)
	}
	return results
}

func TestPagesUseRealCommandsAndFlags(t *testing.T) {
	t.Parallel()
	paths, checked := []string{"../../README.md", "../../BENCHMARKS.md"}, 0
	for _, pattern := range []string{"docs/*.md", "docs/internals/*.md", "examples/*.md", "examples/*/*.md"} {
		found, _ := filepath.Glob("../../" + pattern)
		paths = append(paths, found...)
	}
	for _, path := range paths {
		if path == manualPath { // TestExamplesAreUnderstood checks its source
			continue
		}
		page, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, err := range checkPageCommands(string(page)) {
			if checked++; err != nil {
				t.Errorf("%s: %v", path, err)
			}
		}
	}
	if t.Logf("checked %d commands", checked); checked < 200 {
		t.Error("the patterns miss most commands")
	}
}

func TestPagesWithWrongCommandsAreRejected(t *testing.T) {
	for _, page := range []string{
		"`ringlog clutser status`", "`ringlog cluster state`", "`ringlog cluster elect --dirty`", "`tier take --accept`", "`doctor --fast`",
		"```sh\nseq 3 | ringlog produce orders \\\n  --keys\n```", "```sh\nringlog disk replace\n```", "```sh\nringlog lag --timeout soon\n```",
	} {
		if errors.Join(checkPageCommands(page)...) == nil {
			t.Errorf("accepted %s", page)
		}
	}
}
