package perf

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"ringlog/internal/base/stalls"
)

const (
	metricsTimeout  = 5 * time.Second
	metricsBytesMax = 16 << 20
	metricsOff      = "off"
)

// metricsReader reads what a broker's engine counted from its /metrics.
type metricsReader struct {
	url          string // "" for none
	guessed      bool   // nobody said that it is this broker's
	send         func(*http.Request) (*http.Response, error)
	before       *EngineCounts
	stallsBefore stallCounts
}

// newMetricsReader takes the address that was given or, for a broker on this
// machine at the port that is the default, the default beside it.
func newMetricsReader(options *ProduceOptions) *metricsReader {
	url, brokers, send := options.MetricsURL, options.Brokers, options.SendMetricsRequest
	if send == nil {
		send = (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do
	}
	switch url {
	case metricsOff:
		return &metricsReader{}
	case "":
		host, port, err := net.SplitHostPort(brokers[0])
		if ip := net.ParseIP(host); err != nil || port != "9092" || len(brokers) != 1 || (host != "localhost" && (ip == nil || !ip.IsLoopback())) {
			return &metricsReader{}
		}
		return &metricsReader{url: "http://" + net.JoinHostPort(host, "9644") + "/metrics", guessed: true, send: send}
	}
	return &metricsReader{url: url, send: send}
}

// begin looks for the first time. Only an address that was given has to answer.
func (r *metricsReader) begin(ctx context.Context) error {
	if r.url == "" {
		return nil
	}
	var err error
	if r.before, r.stallsBefore, err = r.read(ctx); err != nil && !r.guessed {
		return err
	}
	return nil
}

// end looks again and adds what happened since begin to the report: nothing when nobody answered, or
// somebody who has not got the bytes that the run sent. allStored says that the broker must have appended report.Bytes by now.
func (r *metricsReader) end(ctx context.Context, report *Report, allStored bool) error {
	if r.before == nil {
		return nil
	}
	if len(r.stallsBefore) > 0 {
		time.Sleep(stalls.Delay)
	}
	after, stallsAfter, err := r.read(ctx)
	if err != nil {
		if r.guessed {
			return nil
		}
		return err
	}
	engine := after.Since(r.before, report.Seconds)
	if engine.AppendBytes < report.Bytes && (allStored || engine.AppendBytes == 0) {
		if r.guessed {
			return nil
		}
		return fmt.Errorf("perf: the broker at %s counted %d bytes of %d: it is another one, or not the only one", r.url, engine.AppendBytes, report.Bytes)
	}
	report.Engine, report.Stalls = engine, stallsAfter.since(r.stallsBefore)
	report.noteIf(report.Stalls.misses(report.AckLatency),
		"the broker's slow requests do not explain the longest latency; ringlog stalls also lists pauses of the broker")
	report.noteIf(report.Stalls != nil && faultedTailIn(r.before, after, report.Seconds),
		"the broker's tail cache took new memory during the run, which costs CPU time; warm the broker up first, or set ringlog.tail.prefault and let it finish")
	return nil
}

// faultedTailIn reports whether the tail cache grew into untouched memory so fast that the page faults can show in latencies.
func faultedTailIn(before, after *EngineCounts, seconds float64) bool {
	const bytesMin, bytesPerSecondMin = 256 << 20, 50e6
	grown := min(after.TailBytes-before.TailBytes, after.residentBytes-before.residentBytes)
	return grown >= bytesMin && float64(grown) >= bytesPerSecondMin*seconds
}

// read gets the counts of the engine.
func (r *metricsReader) read(ctx context.Context) (*EngineCounts, stallCounts, error) {
	url := r.url
	ctx, cancel := context.WithTimeout(ctx, metricsTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("perf: metrics: %w", err)
	}
	response, err := r.send(request)
	if err != nil {
		return nil, nil, fmt.Errorf("perf: metrics: %w", err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, nil, fmt.Errorf("perf: metrics: %s answers %s", url, response.Status)
	}
	counts, stalled, err := parseMetrics(io.LimitReader(response.Body, metricsBytesMax))
	if err != nil {
		return nil, nil, fmt.Errorf("perf: metrics: %s: %w", url, err)
	}
	return counts, stalled, nil
}

// parseMetrics takes the engine's figures from Prometheus' text format.
func parseMetrics(text io.Reader) (*EngineCounts, stallCounts, error) {
	c, stalled := new(EngineCounts), stallCounts{}
	integers := map[string]*int64{
		"appends_total": &c.Appends, "append_bytes_total": &c.AppendBytes,
		"journal_appends_total": &c.JournalAppends, "journal_append_bytes_total": &c.JournalAppendBytes, "relaxed_appends_total": &c.RelaxedAppends,
		"journal_frames_total": &c.Frames, "journal_entries_total": &c.Entries, "journal_trims_total": &c.Trims,
		`device_bytes_total{kind="journal"}`: &c.DeviceJournal, `device_bytes_total{kind="segment"}`: &c.DeviceSegment,
		`device_bytes_total{kind="prepared"}`: &c.DevicePrepared, `device_bytes_total{kind="other"}`: &c.DeviceOther,
		"write_back_bytes_total": &c.WriteBack,
		"journal_bytes":          &c.JournalBytes, "journal_used_bytes": &c.JournalUsedBytes, "dirty_bytes": &c.DirtyBytes, "tail_bytes": &c.TailBytes,
	}
	classes := map[string]*Times{"journal_flush_seconds_bucket{le=": &c.CommitTimes, "segment_flush_seconds_bucket{le=": &c.FlushTimes}
	found := 0
	lines := bufio.NewScanner(text)
	for lines.Scan() {
		name, figure, ok := strings.Cut(lines.Text(), " ")
		if series, is := strings.CutPrefix(name, "ringlog_stall_"); is {
			stalled[series], _ = strconv.ParseFloat(figure, 64) // 0 leaves it out of the report
		}
		switch bytes, _ := strconv.ParseFloat(figure, 64); name { // 0 gives no advice
		case "process_resident_memory_bytes":
			c.residentBytes += int64(bytes)
		case "ringlog_engine_spare_ram_bytes":
			c.residentBytes -= int64(bytes)
		}
		name, ours := strings.CutPrefix(name, "ringlog_engine_")
		if !ok || !ours {
			continue
		}
		value, err := strconv.ParseFloat(figure, 64)
		if err != nil {
			return nil, nil, fmt.Errorf("%s is %q, no number", name, figure)
		}
		if field := integers[name]; field != nil {
			*field = int64(value)
			found++
		} else if name == "journal_full_seconds_total" {
			c.FullSeconds = value
		}
		for prefix, times := range classes {
			if limit, is := strings.CutPrefix(name, prefix); is {
				seconds, err := strconv.ParseFloat(strings.Trim(limit, `"}`), 64)
				if err != nil {
					return nil, nil, fmt.Errorf("%s has no limit: %w", name, err)
				}
				*times = append(*times, TimeClass{Limit: seconds, Count: int64(value)})
			}
		}
	}
	if err := lines.Err(); err != nil {
		return nil, nil, err
	}
	if found < len(integers) {
		return nil, nil, fmt.Errorf("%d of %d figures of the storage engine are there", found, len(integers))
	}
	c.CommitTimes.apart()
	c.FlushTimes.apart()
	return c, stalled, nil
}

// apart turns Prometheus' classes, each of which counts those below it too, into ours.
func (t Times) apart() {
	slices.SortFunc(t, func(a, b TimeClass) int { return cmp.Compare(a.Limit, b.Limit) })
	for i := len(t) - 1; i > 0; i-- {
		t[i].Count -= t[i-1].Count
	}
}
