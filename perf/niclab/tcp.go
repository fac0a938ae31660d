package niclab

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"ringlog/internal/base/pacing"
)

const (
	// socketSamples is per run. Each starts a process in every namespace.
	socketSamples = 5
	// senderBytesMin leaves out the connections for metadata and heartbeats.
	senderBytesMin = 256 << 10
)

// tcpStats is what one network namespace sent during a measured period.
type tcpStats struct {
	Host string `json:"host"`
	// Counters are those that changed: the kernel's by their names in nstat, and the sums over the shapers.
	Counters map[string]float64 `json:"counters"`
	Sockets  []socket           `json:"sockets"`
}

// socket is one sample of a connection that sends records.
type socket struct {
	Seconds float64 `json:"seconds"`
	Local   string  `json:"local"`
	Peer    string  `json:"peer"`
	// Info has the figures of ss --info, in bytes, segments, bits per second and milliseconds.
	Info map[string]float64 `json:"info"`
}

// namespace is where TCP is observed. enter is empty for the clients.
type namespace struct {
	enter     []string
	algorithm string
}

// observeTCP returns the statistics of the clients, then those of each broker.
func observeTCP(ctx context.Context, hosts map[int32][]string, control congestion, period time.Duration) ([]tcpStats, error) {
	brokers, clients := control.sides()
	all := make([]tcpStats, 1+len(hosts))
	group, ctx := errgroup.WithContext(ctx)
	all[0].Host = "clients"
	group.Go(func() error { return namespace{nil, clients}.observe(ctx, period, &all[0]) })
	for id, enter := range hosts {
		all[id].Host = fmt.Sprint("broker ", id)
		group.Go(func() error { return namespace{enter, brokers}.observe(ctx, period, &all[id]) })
	}
	return all, group.Wait()
}

func (n namespace) observe(ctx context.Context, period time.Duration, stats *tcpStats) error {
	began := time.Now()
	before, err := n.counters(ctx)
	if err != nil {
		return err
	}
	for i := range time.Duration(socketSamples) {
		if err := pacing.Sleep(ctx, period*(i+1)/socketSamples-time.Since(began)); err != nil {
			return err
		}
		text, err := n.output(ctx, "ss", "--tcp", "--info", "--numeric", "--no-header", "--oneline", "state", "established")
		if err != nil {
			return err
		}
		sockets, err := parseSenders(string(text), n.algorithm, time.Since(began))
		if err != nil {
			return err
		}
		stats.Sockets = append(stats.Sockets, sockets...)
	}
	after, err := n.counters(ctx)
	stats.Counters = map[string]float64{}
	for name, value := range after {
		if value != before[name] {
			stats.Counters[name] = value - before[name]
		}
	}
	return err
}

func (n namespace) output(ctx context.Context, argv ...string) ([]byte, error) {
	argv = slices.Concat(n.enter, argv)
	text, err := exec.CommandContext(ctx, argv[0], argv[1:]...).Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", strings.Join(argv, " "), err)
	}
	return text, nil
}

func (n namespace) counters(ctx context.Context) (map[string]float64, error) {
	kernel, err := n.output(ctx, "nstat", "--ignore", "--noupdate", "--zeros", "--json", "Tcp*")
	if err != nil {
		return nil, err
	}
	qdiscs, err := n.output(ctx, "tc", "-statistics", "-json", "qdisc", "show")
	if err != nil {
		return nil, err
	}
	return parseCounters(kernel, qdiscs)
}

func parseCounters(nstat, tc []byte) (map[string]float64, error) {
	var counters struct{ Kernel map[string]float64 }
	if json.Unmarshal(nstat, &counters) != nil || len(counters.Kernel) == 0 {
		return nil, fmt.Errorf("no counters in the output of nstat: %q", nstat)
	}
	var qdiscs []struct {
		Kind              string
		Drops, Overlimits float64
	}
	if err := json.Unmarshal(tc, &qdiscs); err != nil {
		return nil, fmt.Errorf("read the output of tc: %w", err)
	}
	for _, q := range qdiscs {
		if q.Kind == "tbf" {
			counters.Kernel["QdiscDrops"] += q.Drops
			counters.Kernel["QdiscOverlimits"] += q.Overlimits
		}
	}
	return counters.Kernel, nil
}

// figure matches "cwnd:10", "rtt:0.5/0.1" and "pacing_rate 9.5Mbps". Older versions of ss abbreviate rates.
var (
	figure   = regexp.MustCompile(`([a-z_]+)[: ]([\d.]+)([kKMG]?)`)
	prefixes = map[string]float64{"": 1, "k": 1e3, "K": 1e3, "M": 1e6, "G": 1e9}
)

// parseSenders fails if a sender does not use the algorithm, which would make the row's name wrong.
func parseSenders(ss, algorithm string, elapsed time.Duration) (sockets []socket, _ error) {
	for line := range strings.Lines(ss) {
		fields, info := strings.Fields(line), map[string]float64{}
		for _, match := range figure.FindAllStringSubmatch(line, -1) {
			value, _ := strconv.ParseFloat(match[2], 64)
			info[match[1]] = value * prefixes[match[3]]
		}
		if len(fields) < 4 || info["bytes_sent"] < max(senderBytesMin, info["bytes_received"]) {
			continue
		}
		if !slices.Contains(fields, algorithm) {
			return nil, fmt.Errorf("a connection does not use congestion control %s: %s", algorithm, strings.Join(fields, " "))
		}
		sockets = append(sockets, socket{elapsed.Seconds(), fields[2], fields[3], info})
	}
	return sockets, nil
}
