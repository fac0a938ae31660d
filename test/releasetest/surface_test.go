package releasetest

import (
	"bytes"
	"encoding/json"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/testenv"
)

// These baselines have one name a line, and only the names that a release adds.
const (
	surfaceBaseline        = "surface.txt"
	clusterSurfaceBaseline = "cluster-surface.txt"
)

var (
	subcommandPattern = regexp.MustCompile(`(?m)^([a-z][\w-]*)\t`)
	flagPattern       = regexp.MustCompile(`(?m)^ +(?:(-\w), )?(--[\w-]+)`)
	metricPattern     = regexp.MustCompile(`(?m)^# TYPE (ringlog_.*)`)
	samplePattern     = regexp.MustCompile(`(?m)^(ringlog_\w+)\{(.*)\}`)
	metricRowPattern  = regexp.MustCompile(`(?m)^\| .(ringlog_\w+). \| (counter|gauge|histogram) \|([^|]*)`)
	metricNamePattern = regexp.MustCompile(`^(controller )?(metric|label) `)
	labelPattern      = regexp.MustCompile(`(\w+)="`)
	slowPattern       = regexp.MustCompile(`^field .*\.(partitions|topics)\.(never_drains|stuck)$`)            // absent for the first 35 s
	troublePattern    = regexp.MustCompile(`^field .*\.data\.(stalls\.(background|causes|stalls)|problems)\.`) // absent on an idle, healthy broker
	tagPattern        = regexp.MustCompile(`(?m)^type (\w+)|^func |json:"(\w+)`)
)

func TestReleasedNamesRemain(t *testing.T) {
	t.Parallel()
	in := install(t)
	in.Restart()
	in.populate()
	in.populateQueue()
	in.contents()
	fixed := slices.Concat(in.commands("", documentedFlags(t)), in.settings("settings"), in.settings("settings --topic"), jsonTags(t), documentedMetrics(t),
		in.frontendRoutes(), in.consoleChanges(), in.inputFields())
	expectNames(t, surfaceBaseline, guarded(), func(needed func(string) bool) []string {
		return slices.Concat(fixed, in.routes(needed), in.metrics(needed))
	})
}

// nameSource lists the names that are present. It may leave out a route whose path is not needed.
type nameSource func(needed func(path string) bool) []string

// expectNames waits until each name in the releases' baselines has been present. Some appear only after the next
// sample of consumer lag or of the history.
func expectNames(t *testing.T, file string, of []string, present nameSource) {
	if *record != "" {
		recordNames(t, file, present)
	}
	gone := map[string]string{}
	for _, release := range of {
		for _, name := range readBaseline(t, baseline(release, file)) {
			gone[name] = release
		}
	}
	needed := func(path string) bool {
		part := " " + path + " "
		for name := range gone {
			if strings.Contains(name, part) || path == "/metrics" && metricNamePattern.MatchString(name) {
				return true
			}
		}
		return false
	}
	for deadline := time.Now().Add(devcluster.Timeout); ; <-time.After(2 * time.Second) {
		for _, name := range present(needed) {
			delete(gone, name)
		}
		if len(gone) == 0 || time.Now().After(deadline) {
			break
		}
		t.Logf("waiting for %d names, such as %s", len(gone), slices.Min(slices.Collect(maps.Keys(gone))))
	}
	for _, name := range slices.Sorted(maps.Keys(gone)) {
		t.Errorf("removed since %s: %s", gone[name], name)
	}
}

// recordNames writes the names that no earlier baseline has. It leaves out those that come and go, such as the fields
// of a rate that is still being measured.
func recordNames(t *testing.T, file string, present nameSource) {
	var known []string
	for _, release := range releases[:slices.Index(releases, *record)+1] {
		for _, other := range []string{surfaceBaseline, clusterSurfaceBaseline} {
			path := baseline(release, other)
			if _, err := os.Stat(path); err == nil && path != baseline(*record, file) && (other == file || other == surfaceBaseline) {
				known = append(known, readBaseline(t, path)...)
			}
		}
	}
	<-time.After(12 * time.Second) // two samples of the history
	all := func(string) bool { return true }
	early := present(all)
	<-time.After(time.Minute)
	late := present(all)
	writeBaseline(t, baseline(*record, file), slices.DeleteFunc(early, func(name string) bool {
		return slices.Contains(known, name) || !slices.Contains(late, name) || slowPattern.MatchString(name) || troublePattern.MatchString(name)
	}))
}

// documentedMetrics covers metrics that only rare states export. A test of package server generates the page.
func documentedMetrics(t *testing.T) (names []string) {
	dir, path := sourceDir(t), "docs/reference/metrics.md"
	if hasFlatManual(dir) {
		path = "docs/metrics.md"
	}
	page, err := os.ReadFile(filepath.Join(dir, path))
	must(t, err)
	for _, row := range metricRowPattern.FindAllStringSubmatch(string(page), -1) {
		names = append(names, "documented "+row[1]+" "+row[2])
		for label := range strings.FieldsSeq(strings.ReplaceAll(row[3], ",", " ")) {
			names = append(names, "documented "+row[1]+" label "+label)
		}
	}
	return names
}

// sharedFlagsPattern matches a command's link to a set of flags that docs/reference/cli.md prints once.
var sharedFlagsPattern = regexp.MustCompile(`\[(\w+)\]\(#\w+-flags\)`)

// documentedFlags returns, by top-level command, the flags that docs/reference/cli.md lists for it and its subcommands. The quick
// tier reads them there instead of launching the binary for each command; a test of cmd/ringlog generates the page.
func documentedFlags(t *testing.T) map[string][]string {
	if testenv.Soak() || *record != "" {
		return nil
	}
	page, err := os.ReadFile(filepath.Join(moduleRoot, "docs/reference/cli.md"))
	must(t, err)
	const inherited = "  -h, --help\n      --json\n" // the page does not repeat them
	flags := map[string][]string{}
	for _, section := range strings.Split(string(page), "\n## ringlog ")[1:] {
		path, text, _ := strings.Cut(section, "\n")
		text, _, _ = strings.Cut(text, "\nExamples:\n")
		_, usage, _ := strings.Cut(text, "\n```\n")
		for _, link := range sharedFlagsPattern.FindAllStringSubmatch(text, -1) {
			_, set, _ := strings.Cut(string(page), "\n### "+link[1]+" flags\n")
			set, _, _ = strings.Cut(set, "\n#")
			usage += set
		}
		top, _, _ := strings.Cut(path, " ")
		flags[" "+top] = append(flags[" "+top], flagNames(" "+path, inherited+usage)...)
	}
	// The page lacks a part of completion, and the baselines have flags from the wrapped examples of mirror and tier.
	// The help of these commands also shows that subcommands do inherit the flags above.
	for _, path := range []string{" completion", " mirror", " tier"} {
		delete(flags, path)
	}
	return flags
}

func flagNames(path, help string) (names []string) {
	for _, match := range flagPattern.FindAllStringSubmatch(help, -1) {
		name := "ringlog" + path + " " + match[2]
		names = append(names, name, strings.TrimSpace(name+" "+match[1]))
	}
	return names
}

// commands lists the flags of a command and its subcommands. It reads the help of those that are not in known.
func (in operator) commands(path string, known map[string][]string) []string {
	if names, ok := known[path]; ok {
		return names
	}
	help := in.run("", path+" --help")
	flags := help
	if *record != "" { // a line of a wrapped example can start with another command's flag
		_, flags, _ = strings.Cut(help, "\nFlags:\n")
	}
	names := flagNames(path, flags)
	if !strings.Contains(help, path+" [command]") {
		return names
	}
	completions := output(in.t, "", slices.Concat([]string{in.binary, "__complete"}, strings.Fields(path), []string{""})...)
	for _, match := range subcommandPattern.FindAllStringSubmatch(completions, -1) {
		names = append(names, in.commands(path+" "+match[1], known)...)
	}
	return names
}

func (in operator) settings(line string) (names []string) {
	walkJSON(in.t, in.run("", line+" --json"), func(path, value string) {
		if strings.HasSuffix(path, "name") {
			names = append(names, line+" "+value)
		}
	})
	return names
}

func (in operator) metrics(needed func(path string) bool) (names []string) {
	if !needed("/metrics") {
		return nil
	}
	text := in.expect("GET", in.admin+"/metrics", "")
	for _, match := range metricPattern.FindAllStringSubmatch(text, -1) {
		names = append(names, "metric "+match[1])
	}
	for _, sample := range samplePattern.FindAllStringSubmatch(text, -1) {
		for _, label := range labelPattern.FindAllStringSubmatch(sample[2], -1) {
			names = append(names, "label "+sample[1]+" "+label[1])
		}
	}
	return names
}

// inputFields lists the fields that produce accepts. Its reader has no struct tags, and rejects unknown fields.
func (in operator) inputFields() (names []string) {
	in.client("", "topic create input-fields -p 1")
	for _, line := range []string{
		`{"key":"k","value":"v","headers":[{"key":"h","value":"x"}],"timestamp":1700000000000,"partition":0,"offset":5}`,
		`{"payload":"v","ts":1700000000000,"tstype":"create","broker":1}`,
	} {
		in.client(line+"\n", "produce input-fields --input json")
		walkJSON(in.t, line, func(path, _ string) {
			field, ofHeader, nested := strings.Cut(strings.TrimPrefix(path, "."), ".")
			if names = append(names, "json inputRecord."+field); nested {
				names = append(names, "json ."+ofHeader)
			}
		})
	}
	return names
}

// jsonTags lists JSON fields by Go type. Reading the sources covers fields that only rare states print.
func jsonTags(t *testing.T) (names []string) {
	must(t, filepath.WalkDir(sourceDir(t), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && (entry.Name() == "bin" || entry.Name() == ".git") {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		if !bytes.Contains(source, []byte(`json:"`)) {
			return err
		}
		owners := []string{""}
		for _, match := range tagPattern.FindAllStringSubmatch(string(source), -1) {
			if match[2] == "" {
				owners = append(strings.Fields(formerTypeNames[filepath.Base(filepath.Dir(path))+"."+match[1]]), match[1])
				continue
			}
			for _, owner := range owners {
				names = append(names, "json "+owner+"."+match[2])
			}
		}
		return err
	}))
	return names
}

// walkJSON visits every scalar with its dotted path.
func walkJSON(t *testing.T, text string, visit func(path, value string)) {
	var walk func(path string, value json.RawMessage)
	walk = func(path string, value json.RawMessage) {
		var object map[string]json.RawMessage
		var array []json.RawMessage
		switch value[0] {
		case '{':
			must(t, json.Unmarshal(value, &object))
		case '[':
			must(t, json.Unmarshal(value, &array))
		default:
			visit(path, string(value))
		}
		for _, key := range slices.Sorted(maps.Keys(object)) {
			walk(path+"."+key, object[key])
		}
		for _, element := range array {
			walk(path, element)
		}
	}
	walk("", json.RawMessage(text))
}

func writeBaseline(t *testing.T, path string, lines []string) {
	slices.Sort(lines)
	must(t, os.WriteFile(path, []byte(strings.Join(slices.Compact(lines), "\n")+"\n"), 0o644))
}

func readBaseline(t *testing.T, path string) []string {
	text, err := os.ReadFile(path)
	must(t, err)
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}
