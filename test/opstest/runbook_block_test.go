package opstest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
)

var (
	headingOrBlock = regexp.MustCompile("(?m)^#+ (.*)$|^ *```(.*)\n((?s:.*?))```$")
	// pathOrAddress matches what a scenario must replace, so that a command touches nothing outside the test.
	pathOrAddress = regexp.MustCompile(`[ ,=]\.*/\w|///|:\d{4}`)
)

// readPage returns the page of the manual that has the given file name.
func readPage(t testing.TB, name string) string {
	for _, folder := range []string{"guide", "applications", "operating"} {
		if text, err := os.ReadFile(filepath.Join("../../docs", folder, name)); err == nil {
			return string(text)
		}
	}
	t.Fatalf("the manual has no page %s", name)
	return ""
}

// readBlocks returns the commands of each block of a page. A block is named "page.md#heading", and later ones under
// the same heading have "/2" and so on appended.
func readBlocks(t testing.TB, page string) map[string][]string {
	blocks, section := map[string][]string{}, page
	for _, match := range headingOrBlock.FindAllStringSubmatch(readPage(t, page), -1) {
		if match[1] != "" {
			section = page + "#" + strings.NewReplacer(" ", "-", ",", "").Replace(strings.ToLower(match[1]))
		} else if !slices.Contains([]string{"go", "json", "properties", "text"}, match[2]) {
			name := section
			for i := 2; blocks[name] != nil; i++ {
				name = fmt.Sprint(section, "/", i)
			}
			for line := range strings.Lines(strings.ReplaceAll(match[3], "\\\n", "")) {
				if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
					blocks[name] = append(blocks[name], line)
				}
			}
		}
	}
	return blocks
}

// block is the commands of a runbook that a scenario has yet to run. The test fails if any are left.
type block struct {
	site         *site
	name         string
	host         *devcluster.Node
	commands     []string
	replacements []string
	output       string // of the last command
}

// block prepares commands for the host of a node. replacements are pairs of a path or address on the page and in the test.
func (s *site) block(name string, host *devcluster.Node, replacements ...string) *block {
	page, _, _ := strings.Cut(name, "#")
	b := &block{site: s, name: name, host: host, commands: readBlocks(s.t, page)[name], replacements: replacements}
	s.t.Cleanup(func() {
		if len(b.commands) > 0 && !s.t.Failed() && !s.t.Skipped() {
			s.t.Errorf("%s: the scenario did not run %q", name, b.commands)
		}
	})
	return b
}

func (b *block) next() (command string) {
	b.site.t.Helper()
	if len(b.commands) == 0 {
		b.site.t.Fatalf("%s has fewer commands than the scenario expects", b.name)
	}
	command, b.commands = b.commands[0], b.commands[1:]
	return command
}

// localize replaces the page's paths and addresses by those of a node and its site.
func (b *block) localize(command string, n *devcluster.Node) string {
	pairs := slices.Concat(b.replacements, []string{"/var/lib/ringlog", n.DataDir, "./data", n.DataDir, "localhost:9644", n.Admin,
		"/mnt/disk1", n.DataDir, "/mnt/disk2", n.DataDir + "b", "/mnt/disk3", n.DataDir + "c"},
		hostNames("log", b.site.Nodes), hostNames("c", b.site.Controllers))
	masks := slices.Clone(pairs)
	for i := 1; i < len(masks); i += 2 {
		masks[i] = "_"
	}
	if rest := strings.NewReplacer(masks...).Replace(command); pathOrAddress.MatchString(rest) {
		b.site.t.Fatalf("%s: a path or address has no replacement: %s", b.name, rest)
	}
	return strings.NewReplacer(pairs...).Replace(command)
}

// hostNames returns replacements for the Kafka and peer ports of hosts that are numbered from 1.
func hostNames(prefix string, nodes []*devcluster.Node) (pairs []string) {
	for i, n := range nodes {
		pairs = append(pairs, fmt.Sprint(prefix, i+1, ":9092"), n.Kafka, fmt.Sprint(prefix, i+1, ":9093"), n.Peer)
	}
	return pairs
}

// run expects the next command to succeed and to print want.
func (b *block) run(want string) *block {
	b.site.t.Helper()
	return b.exits(want, 0)
}

// exits runs the next command in a shell next to the data directory, and confirms if it asks.
func (b *block) exits(want string, codes ...int) *block {
	t, n := b.site.t, b.host
	t.Helper()
	command := b.localize(b.next(), n)
	ctx, cancel := context.WithTimeout(t.Context(), devcluster.Timeout)
	defer cancel()
	bin := t.TempDir()
	must(t, os.Symlink(ringlogtest.Binary(t), filepath.Join(bin, "ringlog")))
	shell := exec.CommandContext(ctx, "bash", "-eo", "pipefail", "-c", command)
	shell.Dir, shell.Stdin, shell.WaitDelay = filepath.Dir(n.DataDir), terminalWith(t, "y\n"), 10*time.Second
	shell.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "RINGLOG_BROKERS=" + strings.Join(b.site.Brokers(), ","),
		"RINGLOG_ADMIN=" + n.Admin, "RINGLOG_KAFKA_ADDR=" + n.Kafka, "RINGLOG_ADMIN_ADDR=" + n.Admin}
	output, err := shell.CombinedOutput()
	b.output = string(output)
	t.Logf("%s: %s\n%s", b.name, command, output)
	if !slices.Contains(codes, shell.ProcessState.ExitCode()) || !strings.Contains(b.output, want) {
		t.Fatalf("%s: %v, want %q and an exit code in %v", b.name, err, want, codes)
	}
	return b
}

// serve launches the next command on each node, with the node's own id and addresses and a small budget.
func (b *block) serve(nodes ...*devcluster.Node) *block {
	command := b.next()
	for _, n := range nodes {
		n.Argv = strings.Fields(b.localize(command, n))
		n.Argv[0] = ringlogtest.Binary(b.site.t)
		if at := slices.Index(n.Argv, "--node-id"); at >= 0 {
			n.Argv[at+1] = fmt.Sprint(n.ID)
		}
		if n.Kafka != "" {
			n.Argv = append(n.Argv, "--kafka-addr", n.Kafka)
		}
		if slices.Contains(n.Argv, "process.roles=broker") { // by default it takes the controllers' port
			n.Argv = append(n.Argv, "--peer-addr", n.Peer)
		}
		n.Argv = append(argvWith(n, "memory=256MiB", "ringlog.journal.bytes=4MiB", "ringlog.disk.free.min.bytes=0"), "--admin-addr", n.Admin)
		must(b.site.t, n.Launch())
	}
	return b
}

// expectLines checks a file that a command has written to its working directory.
func (b *block) expectLines(name string, want int) {
	b.site.t.Helper()
	text, err := os.ReadFile(filepath.Join(filepath.Dir(b.host.DataDir), name))
	if err != nil || strings.Count(string(text), "\n") != want {
		b.site.t.Fatalf("%s: %v, want %d lines in:\n%.1000s", name, err, want, text)
	}
}
