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
	// shellSimplifier joins continued lines and removes the number of a redirection.
	shellSimplifier = strings.NewReplacer("\\\n", " ", " 2>", " >")
)

var commandPaths = sync.OnceValue(func() (paths []string) {
	documented(func(command *cobra.Command) { paths = append(paths, command.CommandPath()) })
	return paths
})

// commandPool shares command trees, which are slow to build, between command lines.
type commandPool struct {
	roots []*cobra.Command
	taken map[string]int // by path, the number of trees in which the command's flags may have been set
}

// find returns a command whose flags have not been set. Only a caller that takes it may set them.
func (p *commandPool) find(arguments []string, take bool) (*cobra.Command, []string, error) {
	command, rest, err := p.root(0).Find(arguments)
	if err != nil || !take {
		return command, rest, err
	}
	p.taken[command.CommandPath()]++
	return p.root(p.taken[command.CommandPath()]).Find(arguments)
}

func (p *commandPool) root(index int) *cobra.Command {
	if index == len(p.roots) {
		root := newRoot(&application{environment: environment{variable: func(string) string { return "" }}})
		root.InitDefaultHelpCmd()
		root.InitDefaultCompletionCmd()
		p.roots = append(p.roots, root)
	}
	return p.roots[index]
}

func newCommandPool() *commandPool { return &commandPool{taken: map[string]int{}} }

// checkCommand resolves a command line without running it. One that is not complete may lack arguments and have
// placeholders as values, as in a sentence.
func checkCommand(pool *commandPool, line string, complete bool) error {
	command, rest, err := pool.find(splitArguments(strings.ReplaceAll(line, `"`, "'")), complete)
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
func checkPageCommands(pool *commandPool, page string) (results []error) {
	check := func(code string, complete bool) {
		if !strings.Contains(code, "ringlog") {
			return
		}
		code = computedValue.ReplaceAllString(code, "$1 1")
		for _, match := range invocation.FindAllStringSubmatch(shellSimplifier.Replace(code), -1) {
			err := checkCommand(pool, match[1], complete)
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
	for _, pattern := range []string{"docs/*.md", "docs/*/*.md", "examples/*.md", "examples/*/*.md"} {
		found, _ := filepath.Glob("../../" + pattern)
		paths = append(paths, found...)
	}
	pool := newCommandPool()
	for _, path := range paths {
		if path == manualPath { // TestExamplesAreUnderstood checks its source
			continue
		}
		page, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, err := range checkPageCommands(pool, string(page)) {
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
	pool := newCommandPool()
	for _, page := range []string{
		"`ringlog clutser status`", "`ringlog cluster state`", "`ringlog cluster elect --dirty`", "`tier take --accept`", "`doctor --fast`",
		"```sh\nseq 3 | ringlog produce orders \\\n  --keys\n```", "```sh\nringlog disk replace\n```", "```sh\nringlog lag --timeout soon\n```",
	} {
		if errors.Join(checkPageCommands(pool, page)...) == nil {
			t.Errorf("accepted %s", page)
		}
	}
}
