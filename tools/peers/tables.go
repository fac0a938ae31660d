package main

// Rules, and not an author, choose the lines of a table. Every case of every row in the section gets the metrics of its
// definition, and any other of lossMetrics in which Ringlog lost every run of one of the table's comparisons.

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// column has a system's figures or, with bases, their ratio to the strongest of those. A table's last column is its main comparison.
type column struct {
	title, system string
	bases         []string
}

var (
	againstKafka = []column{
		{"Ringlog, fsync", "ringlog", nil}, {"Kafka, fsync", "kafka-fsync", nil}, {"Ratio", "ringlog", []string{"kafka-fsync"}},
		{"Ringlog, no fsync", "ringlog-written", nil}, {"Kafka, no fsync", "kafka", nil}, {"Ratio", "ringlog-written", []string{"kafka"}},
		{"Ratio of defaults", "ringlog", []string{"kafka"}},
	}
	againstFranz = []column{
		{"Native on Ringlog", "ringlog-native", nil}, {"franz-go on Ringlog", "ringlog", nil}, {"Ratio", "ringlog-native", []string{"ringlog"}},
		{"franz-go on Kafka, fsync", "kafka-fsync", nil}, {"franz-go on Kafka, no fsync", "kafka", nil},
		{"franz-go over the better Kafka", "ringlog", []string{"kafka", "kafka-fsync"}},
		{"Native over the better Kafka", "ringlog-native", []string{"kafka", "kafka-fsync"}},
	}
	againstRedis          = []column{{"Ringlog", "ringlog-redis", nil}, {"Redis", "redis-fsync", nil}, {"Ratio", "ringlog-redis", []string{"redis-fsync"}}}
	singleRuns            = []column{{"Ringlog, fsync", "ringlog", nil}, {"Kafka, no fsync", "kafka", nil}}
	betweenDefaults       = []column{{"Ringlog", "ringlog", nil}, {"Kafka", "kafka", nil}, {"Ratio", "ringlog", []string{"kafka"}}}
	betweenPinnedDefaults = []column{{"Ringlog, fsync", "ringlog-pinned", nil}, {"Kafka, no fsync", "kafka-pinned", nil}, {"Ratio", "ringlog-pinned", []string{"kafka-pinned"}}}
	againstOneShard       = []column{
		{"One shard", "ringlog-1shard", nil}, {"Four", "ringlog-4shards", nil}, {"Ratio", "ringlog-4shards", []string{"ringlog-1shard"}},
		{"Eight", "ringlog-8shards", nil}, {"Ratio", "ringlog-8shards", []string{"ringlog-1shard"}},
	}
	withTLSDefaults  = []column{{"Ringlog, fsync", "ringlog-tls-durable", nil}, {"Kafka, no fsync", "kafka-tls", nil}, {"Ratio", "ringlog-tls-durable", []string{"kafka-tls"}}}
	againstJetStream = []column{{"Ringlog, fsync", "ringlog", nil}, {"JetStream, no fsync", "jetstream", nil}, {"Ratio", "ringlog", []string{"jetstream"}}}
	betweenFanOuts   = []column{{"Ringlog", "ringlog-lines", nil}, {"JetStream", "jetstream", nil}, {"Ratio", "ringlog-lines", []string{"jetstream"}}}
	againstPortable  = []column{{"io_uring", "ringlog", nil}, {"Portable", "ringlog-portable", nil}, {"Ratio", "ringlog", []string{"ringlog-portable"}}}
	againstQueues    = []column{
		{"Ringlog, fsync", "ringlog", nil}, {"Kafka, no fsync", "kafka", nil}, {"JetStream, no fsync", "jetstream", nil},
		{"Ratio to the better", "ringlog", []string{"kafka", "jetstream"}},
	}
	againstLibraries = []column{
		{"Store", "store-uring", nil}, {"tidwall/wal", "tidwall-wal", nil}, {"raft-wal", "raft-wal", nil}, {"pebble", "pebble", nil},
		{"Ratio to the best", "store-uring", []string{"tidwall-wal", "raft-wal", "pebble"}},
	}
)

var lossMetrics = []string{"MB/s", "p50", "p99", "end-to-end p50", "end-to-end p99", "CPU s/GB"}

// verdict is the result of a comparison, from worst to best.
type verdict int

const (
	behind verdict = iota
	undecided
	ahead
	unmeasured
)

// comparison is a system's median over that of another.
type comparison struct {
	verdict verdict
	ratio   float64
	// unfinished is set if a run of either system reached its time limit.
	unfinished bool
}

func compare(s, base sample, metric string) comparison {
	if min(len(s.values), len(base.values)) < runsMin {
		return comparison{verdict: unmeasured}
	}
	ratio := s.median() / base.median()
	better := ratio > 1 == higherIsBetter[metric]
	unearned := better && (s.missed > base.missed || s.unfinished) // a loss always counts
	c := comparison{behind, ratio, s.unfinished || base.unfinished}
	switch {
	case !s.differsFrom(base), unearned:
		c.verdict = undecided
	case better:
		c.verdict = ahead
	}
	return c
}

// alwaysWorse holds for every clear loss, and also if the ranges are apart but too wide for a verdict.
func alwaysWorse(s, base sample, metric string) bool {
	if min(len(s.values), len(base.values)) < runsMin {
		return false
	}
	if higherIsBetter[metric] {
		s, base = base, s
	}
	return math.Log(slices.Min(s.values)/slices.Max(base.values)) > gapMin
}

func (c comparison) String() string {
	text := fmt.Sprintf("%.2f", c.ratio)
	switch {
	case c.verdict == unmeasured:
		return notMeasured
	case c.verdict == undecided:
		return "too close to tell"
	case c.ratio < 0.01:
		text = "<0.01"
	case c.ratio > 100:
		text = ">100"
	case c.ratio >= 10:
		text = fmt.Sprintf("%.0f", c.ratio)
	}
	if c.unfinished {
		text += unfinishedMark
	}
	if c.verdict == behind {
		return "**" + text + "**"
	}
	return text
}

// compare returns the least favorable comparison with the column's bases.
func (p *page) compare(row string, c column, metric string) comparison {
	var all []comparison
	for _, base := range c.bases {
		all = append(all, compare(p.sample(row, c.system, metric), p.sample(row, base, metric), metric))
	}
	return slices.MinFunc(all, func(a, b comparison) int {
		byRatio := cmp.Compare(a.ratio, b.ratio)
		if !higherIsBetter[metric] {
			byRatio = -byRatio
		}
		return cmp.Or(cmp.Compare(a.verdict, b.verdict), byRatio)
	})
}

// workload is one case of a row, and the metrics that the rules select for it.
type workload struct {
	row, title string
	metrics    []string
}

func (p *page) workloads(s section) (all []workload) {
	for _, d := range s.rows {
		if d.shows == nil {
			continue
		}
		cases := p.cases(d.name)
		for _, name := range cases {
			w := workload{row: d.name + "@" + name, title: d.title, metrics: slices.Clone(d.shows)}
			if len(cases) > 1 {
				w.title += ", " + caseTitle(name)
			}
			for _, metric := range lossMetrics {
				lost := func(c column) bool {
					return slices.ContainsFunc(c.bases, func(base string) bool {
						return alwaysWorse(p.sample(w.row, c.system, metric), p.sample(w.row, base, metric), metric)
					})
				}
				if shownAsRecords := metric == "MB/s" && slices.Contains(d.shows, "k records/s"); !shownAsRecords && slices.ContainsFunc(s.columns, lost) {
					w.metrics = appendNew(w.metrics, metric)
				}
			}
			all = append(all, w)
		}
	}
	return all
}

// cases are sorted by their rates, and otherwise in the order of the runs.
func (p *page) cases(row string) (names []string) {
	for _, r := range p.figures[row].Runs {
		names = appendNew(names, r.Case)
	}
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(offeredMB(a), offeredMB(b)) })
	return names
}

// offeredMB is the MB/s of a case that is a rate of 1,000-byte records, and 0 for any other.
func offeredMB(name string) float64 {
	rate, _ := strconv.ParseFloat(name, 64)
	return rate / 1000
}

func caseTitle(name string) string {
	if rate := offeredMB(name); rate > 0 {
		return fmt.Sprint(rate, " MB/s")
	}
	return name
}

func (p *page) section(name string) section {
	index := slices.Index(sectionNames(), name)
	if index < 0 {
		p.err = fmt.Errorf("the page has an unknown section: %s", name)
		return section{}
	}
	return sections[index]
}

// Table is a section's table, with a line for each workload and metric.
func (p *page) Table(name string) string {
	s := p.section(name)
	header := "| | |"
	for _, c := range s.columns {
		header += " " + c.title + " |"
	}
	lines := []string{header, "|" + strings.Repeat("-|", 2+len(s.columns))}
	for _, w := range p.workloads(s) {
		for _, metric := range w.metrics {
			cells := []string{w.title, metric}
			for _, c := range s.columns {
				if c.bases == nil {
					cells = append(cells, p.Cell(w.row, c.system, metric))
				} else {
					cells = append(cells, p.compare(w.row, c, metric).String())
				}
			}
			lines, w.title = append(lines, "|"+strings.Join(cells, "|")+"|"), ""
		}
	}
	return strings.Join(lines, "\n") + p.OtherOrigins(name)
}

var metricWords = map[string]string{"MB/s": "throughput", "k records/s": "throughput", "CPU s/GB": "CPU per byte"}

// Differences puts the clear differences in a table's last column into words.
func (p *page) Differences(name string) string {
	s := p.section(name)
	var phrases []string
	for _, w := range p.workloads(s) {
		for _, metric := range w.metrics {
			c := p.compare(w.row, s.columns[len(s.columns)-1], metric)
			if c.verdict != ahead && c.verdict != behind {
				continue
			}
			direction := "higher"
			if c.ratio < 1 {
				direction = "lower"
			}
			phrases = append(phrases, fmt.Sprintf("%.0f %% %s %s (%s)", 100*math.Abs(c.ratio-1), direction, cmp.Or(metricWords[metric], metric), strings.ToLower(w.title[:1])+w.title[1:]))
		}
	}
	return cmp.Or(strings.Join(phrases, ", "), "none")
}
