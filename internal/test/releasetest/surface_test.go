package releasetest

import (
	"cmp"
	"encoding/json"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const surfaceBaseline = "surface.txt"

var (
	subcommandPattern = regexp.MustCompile(`(?m)^([a-z][\w-]*)\t`)
	flagPattern       = regexp.MustCompile(`(?m)^ +(?:(-\w), )?(--[\w-]+)`)
	metricPattern     = regexp.MustCompile(`(?m)^# TYPE (ringlog_.*)`)
	samplePattern     = regexp.MustCompile(`(?m)^(ringlog_\w+)\{(.*)\}`)
	metricRowPattern  = regexp.MustCompile(`(?m)^\| .(ringlog_\w+). \| (counter|gauge|histogram) \|([^|]*)`)
	labelPattern      = regexp.MustCompile(`(\w+)="`)
	tagPattern        = regexp.MustCompile(`(?m)^type (\w+)|^func |json:"(\w+)`)
)

func TestReleasedNamesRemain(t *testing.T) {
	t.Parallel()
	in := install(t)
	in.Restart()
	in.populate()
	in.contents()
	fixed := slices.Concat(in.commands(""), in.settings("settings"), in.settings("settings --topic"), jsonTags(t), documentedMetrics(t))
	for _, release := range guarded() {
		expectNames(t, baseline(release, surfaceBaseline), func() []string { return slices.Concat(fixed, in.routes(), in.metrics()) })
	}
}

// expectNames waits until all names of a baseline are present. Some appear only after the next sample of consumer lag.
func expectNames(t *testing.T, path string, present func() []string) {
	if *record != "" {
		<-time.After(time.Second)
		writeBaseline(t, path, present())
	}
	var gone []string
	if !eventually(func() bool {
		gone = missing(t, path, present())
		return len(gone) == 0
	}) {
		t.Errorf("removed since %s:\n%s", path, strings.Join(gone, "\n"))
	}
}

// documentedMetrics covers metrics that only rare states export. A test of package server generates the page.
func documentedMetrics(t *testing.T) (names []string) {
	page, err := os.ReadFile(filepath.Join(sourceDir(t), "docs/metrics.md"))
	must(t, err)
	for _, row := range metricRowPattern.FindAllStringSubmatch(string(page), -1) {
		names = append(names, "documented "+row[1]+" "+row[2])
		for label := range strings.FieldsSeq(strings.ReplaceAll(row[3], ",", " ")) {
			names = append(names, "documented "+row[1]+" label "+label)
		}
	}
	return names
}

func (in operator) commands(path string) []string {
	help := in.run("", path+" --help")
	var names []string
	for _, match := range flagPattern.FindAllStringSubmatch(help, -1) {
		name := "ringlog" + path + " " + match[2]
		names = append(names, name, strings.TrimSpace(name+" "+match[1]))
	}
	if !strings.Contains(help, path+" [command]") {
		return names
	}
	completions := output(in.t, "", slices.Concat([]string{in.binary, "__complete"}, strings.Fields(path), []string{""})...)
	for _, match := range subcommandPattern.FindAllStringSubmatch(completions, -1) {
		names = append(names, in.commands(path+" "+match[1])...)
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

func (in operator) get(path string) (status, body string) {
	response, err := http.Get("http://" + in.admin + path)
	must(in.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(in.t, err)
	return response.Status, string(text)
}

var routeQueries = map[string]string{"/v1/partitions": "?topic=orders", "/v1/rebalances": "?group=billing", "/v1/tier-verify": "?topic=archive&partition=0&offset=0"}

func (in operator) routes() (names []string) {
	paths := []string{"/", "/v1/"}
	_, index := in.get("/v1/")
	walkJSON(in.t, index, func(_, value string) {
		if strings.HasPrefix(value, `"/`) {
			paths = append(paths, strings.Trim(value, `"`))
		}
	})
	for _, path := range paths {
		path += routeQueries[path]
		if status, _ := in.get(path); status == "200 OK" {
			names = append(names, "route "+path+" "+status)
		}
	}
	return names
}

func (in operator) metrics() (names []string) {
	_, text := in.get("/metrics")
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

// formerTypeNames has the names that the baselines use for internal types that have moved since.
var formerTypeNames = map[string]string{"clusterview.Rebalance": "rebalanceShape"}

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
		owner := ""
		for _, match := range tagPattern.FindAllStringSubmatch(string(source), -1) {
			if match[2] == "" {
				owner = cmp.Or(formerTypeNames[filepath.Base(filepath.Dir(path))+"."+match[1]], match[1])
			} else {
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

// missing returns the lines of a baseline that are not present.
func missing(t *testing.T, path string, present []string) []string {
	text, err := os.ReadFile(path)
	must(t, err)
	return slices.DeleteFunc(strings.Split(strings.TrimSpace(string(text)), "\n"), func(line string) bool { return slices.Contains(present, line) })
}
