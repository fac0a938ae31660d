package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"ringlog/group/groupadmin"
	"ringlog/test/kit/ringlogtest"
)

// endlessLine is input without a line ending. It counts the bytes that were read.
type endlessLine struct{ read int }

func (e *endlessLine) Read(p []byte) (int, error) {
	clear(p)
	e.read += len(p)
	return len(p), nil
}

func TestInputFromOtherTools(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	expect := func(input io.Reader, line string, wantCode exitCode, want string) {
		t.Helper()
		output, errorOutput, code := script{}.execute(t, input, append(splitArguments(line), "-b", broker.Address)...)
		if output += errorOutput; code != wantCode || !strings.Contains(output, want) {
			t.Errorf("%s: exit code %d and %q, want %d and %q", line, code, output, wantCode, want)
		}
	}
	expect(nil, "topic create orders -c max.message.bytes=2000", exitOK, "created")
	expect(strings.NewReader("\uFEFFa\t1\r\na\t2\r\n \r\n\r\n"), `produce orders -k \t -H source:web`, exitOK, "2 records")
	expect(strings.NewReader("{}\n\n \n{}\n"), "produce orders --input json --key k", exitOK, "2 records")
	expect(strings.NewReader("3\n"+strings.Repeat("x", 1000)+"\nlost"), "produce orders --batch-bytes 1024", exitRefused, "line 2")
	expect(strings.NewReader("4\n"+strings.Repeat("x", 1931)+"\nlost"), "produce orders", exitRefused, "line 2")
	expect(nil, "consume orders -u end --format <%k|%v|%h{%k=%v}>", exitOK, "<a|1|source=web><a|2|source=web><k||><k||><|3|><|4|>")
	expect(strings.NewReader(strings.Repeat("x", 1930)), "produce orders", exitOK, "offset 6")
	expect(strings.NewReader(strings.Repeat("0123456789\n", 1000)), "produce orders", exitOK, "1000 records")
	endless := &endlessLine{}
	if expect(endless, "produce orders", exitRefused, "line 1"); endless.read > 1<<20 {
		t.Errorf("read %d bytes of an oversized line", endless.read)
	}

	path := filepath.Join(t.TempDir(), "offsets")
	reset := func(text string, code exitCode, want string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		expect(nil, "group reset billing --execute --from-file "+path, code, want)
	}
	for offset, text := range []string{
		"\"orders\",0,0\n\n", "audit,orders,0,9\nbilling,orders,0,1\n", "\uFEFFtopic,partition,offset\r\norders,0,2\r\n",
		"orders 0 3", "sep=;\nOffset;Topic;Partition\n4;orders;0;;\n;;\n", "GROUP  TOPIC  PARTITION  CURRENT-OFFSET  LAG\nbilling  orders  0  5  1",
		",topic,partition,offset\n0,orders,0,6", // with an index column
	} {
		reset(text, exitOK, "orders")
		expect(nil, "group export billing", exitOK, fmt.Sprintf("orders,0,%d\n", offset))
	}
	reset("ordres,0,0", exitNotFound, "line 1: there is no topic \"ordres\"\n  did you mean: orders")
	reset("orders,0,1,000", exitUsage, "line 1")
	reset("audit,orders,0,1", exitNotFound, `no offsets for group "billing"`)
}

func TestHelpFits80Columns(t *testing.T) {
	var commands []*cobra.Command // Execute changes the tree, so the walk has to end first
	documented(func(command *cobra.Command) { commands = append(commands, command) })
	for _, command := range commands {
		var help strings.Builder
		root := command.Root()
		root.SetOut(&help)
		root.SetArgs(append(strings.Fields(command.CommandPath())[1:], "--help"))
		if err := root.Execute(); err != nil || help.Len() == 0 {
			t.Fatalf("%s printed no help: %v", command.CommandPath(), err)
		}
		for line := range strings.SplitSeq(help.String(), "\n") {
			if utf8.RuneCountInString(line) > 80 {
				t.Errorf("%s: %q", command.CommandPath(), line)
			}
		}
	}
}

func TestWideTablesFoldWithoutLosingCells(t *testing.T) {
	var output strings.Builder
	member := strings.Repeat("m", 66)
	table(&watchedOutput{Writer: &output, columns: 80}, [][]string{{"TOPIC", "PARTITION", "MEMBER"}, {"orders", "0", member}, {"orders", "1", "-"}})
	if want := "TOPIC   PARTITION\norders  0\n  member: " + member + "\norders  1\n"; output.String() != want {
		t.Errorf("got\n%swant\n%s", &output, want)
	}
}

func TestClientIDsCannotControlTheTerminal(t *testing.T) {
	const id = "a\x1b]0;title\x07\u009b"
	for _, asJSON := range []bool{false, true} {
		var output strings.Builder
		app := &application{environment: environment{output: &output, errorOutput: &output}, json: asJSON}
		report := &groupReport{groupListing: groupListing{Group: id}, Protocol: id, Members: []groupadmin.Member{{Member: id, Client: id, Host: id, Idle: true}}}
		if err := app.print(report, func() { app.printGroup(report) }); err != nil {
			t.Fatal(err)
		}
		app.reportFailure(&failure{exitFailed, fmt.Errorf("group %s", id), id})
		candidates, _ := completionsOf([]string{id}, "a", "")
		if all := output.String() + strings.Join(candidates, ""); strings.ContainsAny(all, "\x1b\x07\u009b") {
			t.Errorf("raw control characters in %q", all)
		}
	}
}
