package agingtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const mib = 1 << 20

type reading struct {
	figure
	value float64
}

// A probe reads a node's files and admin pages, and collects the errors.
type probe struct{ err error }

func (p *probe) check(err error) { p.err = errors.Join(p.err, err) }

func (p *probe) get(url string) string {
	response, err := (&http.Client{Timeout: time.Minute}).Get(url)
	if err != nil {
		p.check(err)
		return ""
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	p.check(err)
	return string(body)
}

func (p *probe) proc(pid int, name string) string {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, name))
	p.check(err)
	return string(text)
}

// number returns what follows the prefix of a line.
func (p *probe) number(text, prefix string) (value float64) {
	_, rest, _ := strings.Cut(text, "\n"+prefix)
	if _, err := fmt.Sscan(rest, &value); err != nil {
		p.check(fmt.Errorf("reading %q: %w", prefix, err))
	}
	return value
}

func (p *probe) cpuSeconds(pid int) (seconds float64) {
	const userTime, ticksPerSecond = 11, 100 // the system time is the next field
	_, stat, _ := strings.Cut(p.proc(pid, "stat"), ") ")
	for i, field := range strings.Fields(stat) {
		if i == userTime || i == userTime+1 {
			ticks, err := strconv.ParseFloat(field, 64)
			p.check(err)
			seconds += ticks / ticksPerSecond
		}
	}
	return seconds
}

// usage is a data directory's number of entries, and its allocated bytes by kind.
type usage struct{ files, denseSegments, slow, metadata, other float64 }

func (r *run) diskUsage() (u usage, err error) {
	err = filepath.WalkDir(r.Nodes[0].DataDir, func(path string, entry fs.DirEntry, err error) error {
		var stat syscall.Stat_t
		if err == nil {
			err = syscall.Lstat(path, &stat)
		}
		if errors.Is(err, fs.ErrNotExist) { // deleted meanwhile
			return nil
		}
		u.files++
		switch allocated := float64(stat.Blocks) * 512; {
		case slices.Contains(r.dense.directories, filepath.Dir(path)):
			if filepath.Ext(path) == ".log" { // its index files grow with its records
				u.denseSegments += allocated
			}
		case slices.Contains(r.slow.directories, filepath.Dir(path)):
			u.slow += allocated
		case filepath.Base(path) == "metadata.db":
			u.metadata += allocated
		default:
			u.other += allocated
		}
		return err
	})
	return u, err
}

// logRate returns node 1's log lines per minute since the fourth call before this one.
func (r *run) logRate(p *probe) float64 {
	text, err := os.ReadFile(r.Nodes[0].Log)
	p.check(err)
	now, before := point{r.age(), float64(bytes.Count(text, []byte("\n")))}, r.logLines[0]
	r.logLines = [4]point(append(r.logLines[1:], now))
	return (now.value - before.value) / (now.at - before.at).Minutes()
}

// sample measures node 1.
func (r *run) sample() ([]reading, error) {
	var p probe
	node := r.Nodes[0]
	p.get("http://" + node.Admin + "/debug/pprof/heap?gc=1") // pooled objects survive one collection
	heap := p.number(p.get("http://"+node.Admin+"/debug/pprof/heap?gc=1&debug=1"), "# HeapAlloc =")
	page := p.get("http://" + node.Admin + "/metrics")
	metric := func(name string) float64 { return p.number(page, name+" ") }
	indexes := metric("ringlog_engine_index_bytes")

	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	dirs, err := r.admin.DescribeBrokerLogDirs(ctx, node.ID, nil)
	p.check(err)
	var denseBytes float64
	for _, dir := range dirs {
		for _, partition := range dir.Topics[r.dense.Name] {
			denseBytes += float64(partition.Size)
		}
	}
	disk, err := r.diskUsage()
	p.check(err)

	// The metadata keeps the 16-byte ids of the last 16,384 deleted topics, and the run deletes 20 a minute.
	deletedIDs := 16 * min(20*duration.Minutes(), 16384)
	readings := []reading{
		// Indexes may fill a sixteenth of the memory. Any that the broker does not count show in other_heap_mib.
		// The console keeps an hour of history.
		{figure{name: "heap_mib", trend: bounded, bound: 64}, heap / mib},
		{figure{name: "index_mib", trend: bounded, bound: memoryMiB / 16}, indexes / mib},
		{figure{name: "other_heap_mib", slack: 2, share: 0.05, fills: time.Hour}, (heap - indexes) / mib},
		{figure{name: "anonymous_mib", trend: bounded, bound: memoryMiB + 256}, p.number(p.proc(node.PID, "status"), "RssAnon:") / 1024},
		{figure{name: "goroutines", slack: 20, share: 0.1}, metric("go_goroutines")},
		{figure{name: "descriptors", slack: 30, share: 0.2}, metric("process_open_fds")},
		{figure{name: "files", slack: 50, share: 0.15}, disk.files},
		{figure{name: "dense_records_mib", trend: advancing}, denseBytes / mib},
		{figure{name: "dense_reserved_mib", trend: bounded, bound: 2 * float64(r.dense.partitions)}, (disk.denseSegments - denseBytes) / mib},
		{figure{name: "slow_disk_mib", slack: 4, bound: 8 * float64(r.slow.partitions)}, disk.slow / mib},
		{figure{name: "other_disk_mib", slack: 10, share: 0.2, bound: 512}, disk.other / mib},
		{figure{name: "metadata_file_mib", slack: 1, bound: 64}, disk.metadata / mib},
		// The log is a sawtooth, and the slack covers one cycle. The snapshot is empty before the first cycle ends.
		{figure{name: "metadata_log_kib", slack: 512}, metric("ringlog_metadata_log_bytes") / 1024},
		{figure{name: "metadata_snapshot_kib", slack: 16 + deletedIDs/1024}, metric("ringlog_metadata_snapshot_bytes") / 1024},
		{figure{name: "series", slack: 100, share: 0.1}, float64(strings.Count(page, "\n") - strings.Count(page, "\n#") - 1)},
		{figure{name: "log_lines_per_minute", slack: 50, share: 0.5}, r.logRate(&p)},
		{figure{name: "groups", slack: 30, share: 0.5}, metric("ringlog_group_groups")},
		{figure{name: "producer_states", slack: 200, share: 0.5}, metric("ringlog_producer_states")},
		{figure{name: "transactions_kib", slack: 32, share: 0.5}, metric("ringlog_transactions_held_bytes") / 1024},
		{figure{name: "rolls", trend: advancing}, metric("ringlog_engine_rolls_total")},
		{figure{name: "compacted_records", trend: advancing}, metric("ringlog_engine_compaction_dropped_records_total")},
	}
	for _, w := range r.workloads {
		readings = append(readings, reading{figure{name: w.name + "_rounds", trend: advancing}, float64(w.done.Load())})
	}
	return readings, p.err
}
