package server

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/VictoriaMetrics/metricsql"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/porttest"
	"ringlog/test/kit/testenv"
)

const (
	alertRules = "../monitoring/alerts.yaml"
	dashboard  = "../monitoring/dashboard.json"
)

// query is one expression that people's monitoring asks Prometheus.
type query struct{ of, expression string }

// ruleField is a line of the rules, which have each field on one line.
var ruleField = regexp.MustCompile(`(?m)^ +(?:- )?(alert|expr|summary|why|action|severity|labels): (.*)$`)

// alerts reads the rules; each has to say what is, why it matters and what to do.
func alerts(t *testing.T) (queries []query) {
	t.Helper()
	text, err := os.ReadFile(alertRules)
	if err != nil {
		t.Fatal(err)
	}
	for _, rule := range strings.Split(string(text), "- alert: ")[1:] {
		found := map[string]string{}
		for _, field := range ruleField.FindAllStringSubmatch(rule, -1) {
			found[field[1]] = field[2]
		}
		name, _, _ := strings.Cut(rule, "\n")
		for _, field := range []string{"expr", "labels", "summary", "why", "action"} {
			if found[field] == "" {
				t.Errorf("alert %s has no %s", name, field)
			}
		}
		queries = append(queries, query{"alert " + name, found["expr"]})
	}
	return queries
}

// panels reads the dashboard. What Grafana fills in is filled in.
func panels(t *testing.T) (queries []query) {
	t.Helper()
	text, err := os.ReadFile(dashboard)
	if err != nil {
		t.Fatal(err)
	}
	var board struct {
		Panels []struct {
			Type, Title, Description string
			Targets                  []struct{ Expr string }
		}
		Templating struct {
			List []struct{ Name, Type, Definition, AllValue string }
		}
	}
	if err := json.Unmarshal(text, &board); err != nil {
		t.Fatal(err)
	}
	grafana := strings.NewReplacer("$__rate_interval", "1m", "$instance", ".*", "$topic", ".*", "$group", ".*")
	for _, panel := range board.Panels {
		if panel.Type != "row" && (len(panel.Targets) == 0 || panel.Description == "") {
			t.Errorf("panel %q shows nothing, or does not say what", panel.Title)
		}
		for _, target := range panel.Targets {
			queries = append(queries, query{"panel " + panel.Title, grafana.Replace(target.Expr)})
		}
	}
	values := regexp.MustCompile(`^label_values\((.*), (.*)\)$`)
	for _, variable := range board.Templating.List {
		if variable.Name == "instance" && variable.AllValue != "" {
			t.Errorf("All brokers is %q: process metrics would come from every target of Prometheus", variable.AllValue)
		}
		if found := values.FindStringSubmatch(variable.Definition); found != nil {
			queries = append(queries, query{"variable", "count by (" + found[2] + ") (" + found[1] + ")"})
		} else if variable.Type == "query" {
			t.Errorf("variable %q is not understood", variable.Definition)
		}
	}
	return queries
}

// documentedQueries reads what docs/reference/metrics.md tells people to ask.
func documentedQueries(t *testing.T) (queries []query) {
	t.Helper()
	text, err := os.ReadFile("../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	written, _, _ := strings.Cut(string(text), "## Reference")
	for _, found := range regexp.MustCompile("`([^`\n]*\\bringlog_[^`\n]*)`").FindAllStringSubmatch(written, -1) {
		queries = append(queries, query{"docs/reference/metrics.md", found[1]})
	}
	return queries
}

// A Kafka metric is translated to the metric whose help names it.
func TestMonitoringTranslatesKafkaNames(t *testing.T) {
	page, err := os.ReadFile("../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile("(?m)^\\| `kafka_(?:server|controller)_\\w+_(\\w+)` \\| .*?(ringlog_\\w+)").FindAllStringSubmatch(string(page), -1)
	for _, row := range rows {
		var named []string
		for _, m := range metrics {
			if strings.Contains(strings.ToLower(m.help), "(kafka: "+row[1]+")") {
				named = append(named, metricNamePrefix+m.name)
			}
		}
		if !slices.Equal(named, row[2:]) {
			t.Errorf("%s is translated to %s, and named by %v", row[1], row[2], named)
		}
	}
	if len(rows) < 4 {
		t.Errorf("found %d translations", len(rows))
	}
}

// Labels that Prometheus adds, and the metric that it makes.
var (
	scrapeLabels = []string{"instance", "job"}
	scrapeMetric = metricFamily{name: "up", kind: "gauge"}
)

// Every metric and label that the alerts, the dashboard and the page about them ask for is exported by a broker.
func TestMonitoringAsksForWhatIsExported(t *testing.T) {
	s := usedBroker(t)
	fallBehind(t, s)
	families := map[string]metricFamily{"up": scrapeMetric}
	for _, f := range exported(t, s) {
		families[f.name] = f
	}
	queries := slices.Concat(alerts(t), panels(t), documentedQueries(t))
	if len(queries) < 80 {
		t.Errorf("found %d expressions: this test has lost sight of them", len(queries))
	}
	for _, q := range queries {
		parsed, err := metricsql.Parse(q.expression)
		if err != nil {
			t.Errorf("%s: %s: %v", q.of, q.expression, err)
			continue
		}
		var known, grouped []string
		metricsql.VisitAll(parsed, func(part metricsql.Expr) {
			switch p := part.(type) {
			case *metricsql.AggrFuncExpr:
				grouped = append(grouped, p.Modifier.Args...)
			case *metricsql.MetricExpr:
				for _, filters := range p.LabelFilterss {
					known = append(known, checkSelector(t, q, families, filters)...)
				}
			}
		})
		for _, label := range grouped {
			if !slices.Contains(known, label) {
				t.Errorf("%s groups by %s, which nothing in %s has", q.of, label, q.expression)
			}
		}
	}
}

// checkSelector holds one selector against what is exported, and returns the labels of its series.
func checkSelector(t *testing.T, q query, families map[string]metricFamily, filters []metricsql.LabelFilter) []string {
	t.Helper()
	series := filters[0].Value // the name comes first
	labels, ok := labelsOf(families, series)
	if !ok {
		t.Errorf("%s asks for %q, which no broker exports", q.of, series)
	}
	for _, filter := range filters[1:] {
		if !slices.Contains(labels, filter.Label) {
			t.Errorf("%s: %s has no label %s", q.of, series, filter.Label)
		}
	}
	return labels
}

// labelsOf returns the labels of a time series by its name; those of a histogram have three endings.
func labelsOf(families map[string]metricFamily, series string) (labels []string, ok bool) {
	f, ok := families[series]
	if ok && f.kind != "histogram" {
		return append(slices.Clone(f.labels), scrapeLabels...), true
	}
	for _, ending := range []string{"_bucket", "_sum", "_count"} {
		if name, found := strings.CutSuffix(series, ending); found && families[name].kind == "histogram" {
			labels = append(slices.Clone(families[name].labels), scrapeLabels...)
			if ending == "_bucket" {
				labels = append(labels, "le")
			}
			return labels, true
		}
	}
	return nil, false
}

// withoutPrometheus is why a test that asks Prometheus itself is left out.
const withoutPrometheus = "there is no Prometheus in PATH or bin: `make tools` brings it where Debian's packages are, and `make check` runs this there"

// toolOfPrometheus finds a program that `make tools` has put into bin, or that is installed.
func toolOfPrometheus(t *testing.T, name string) string {
	t.Helper()
	if installed, err := exec.LookPath(name); err == nil {
		return installed
	}
	ours, err := filepath.Abs(filepath.Join("..", "bin", name))
	if err == nil {
		_, err = os.Stat(ours)
	}
	if err != nil {
		t.Skip(withoutPrometheus)
	}
	return ours
}

// Prometheus' own tool takes the rules, sees that each alert goes off when it should and only then, and takes what a broker exports.
func TestPromtoolIsContent(t *testing.T) {
	const alertTests = "../monitoring/alerts_test.yaml"
	promtool := toolOfPrometheus(t, "promtool")
	testenv.DependOn(t, alertRules, alertTests)
	for _, arguments := range [][]string{{"check", "rules", alertRules}, {"test", "rules", alertTests}} {
		if out, err := exec.CommandContext(t.Context(), promtool, arguments...).CombinedOutput(); err != nil {
			t.Errorf("%s", out)
		}
	}
	text, _ := get(t, usedBroker(t), "/metrics")
	check := exec.CommandContext(t.Context(), promtool, "check", "metrics")
	check.Stdin = strings.NewReader(text)
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("%s", out)
	}
}

// prometheusOf runs a real one that scrapes the broker, and returns what asks it.
func prometheusOf(t *testing.T, s *Server) func(expression string) (series int, err error) {
	t.Helper()
	binary := toolOfPrometheus(t, "prometheus")
	address, dir := fmt.Sprint("127.0.0.1:", porttest.Take(t, 1)[0]), t.TempDir()
	config := filepath.Join(dir, "prometheus.yaml")
	write(t, config, fmt.Sprintf("scrape_configs: [{job_name: ringlog, scrape_interval: 2s, scrape_timeout: 2s, static_configs: [{targets: [%q]}]}]", s.AdminAddr()))
	command := exec.Command(binary, "--config.file="+config, "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+address)
	command.Stderr = t.Output()
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = command.Process.Kill()
		_ = command.Wait() // killed
	})
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	return func(expression string) (int, error) {
		response, err := client.Get("http://" + address + "/api/v1/query?query=" + url.QueryEscape(expression))
		if err != nil {
			return 0, err
		}
		defer response.Body.Close()
		var answer struct {
			Error string
			Data  struct{ Result []any }
		}
		if err := json.NewDecoder(response.Body).Decode(&answer); err != nil || answer.Error != "" {
			return 0, fmt.Errorf("%s %w", answer.Error, err)
		}
		return len(answer.Data.Result), nil
	}
}

// Prometheus itself scrapes a broker in use, and every panel has something to show.
func TestEveryPanelShowsSomething(t *testing.T) {
	s := usedBroker(t)
	fallBehind(t, s)
	ask := prometheusOf(t, s)
	producer := client(t, s, kgo.DefaultProduceTopic("orders"))
	// A scrape that comes too late on a busy machine hides everything until the next.
	shows := func(q query) {
		for began := time.Now(); ; {
			series, err := ask(q.expression)
			if err == nil && series > 0 {
				return
			}
			if time.Since(began) > patience {
				t.Fatalf("%s: %s: %d series, %v", q.of, q.expression, series, err)
			}
			if err := producer.ProduceSync(t.Context(), kgo.StringRecord("v")).FirstErr(); err != nil {
				t.Fatal(err)
			}
			<-time.After(500 * time.Millisecond) // polling at full speed would starve the scrapes
		}
	}
	shows(query{"scrapes", "count_over_time(ringlog_ready[1m]) > 2"})
	for _, q := range panels(t) {
		shows(q)
	}
	for _, q := range alerts(t) {
		if _, err := ask(q.expression); err != nil {
			t.Errorf("%s: %v", q.of, err)
		}
	}
}
