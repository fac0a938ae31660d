package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"ringlog/engine/storedir"
	"ringlog/raftctl"
	"ringlog/server"
)

// dumper is one invocation of dump.
type dumper struct {
	*application
	dataDir string
	layout  server.Layout // of dataDir
	alone   error         // why a disk is read without the other directories of its node
	from    int64
	to      int64
	limit   int64
	records bool
	hex     bool
	verify  bool
	live    bool
	shown   int64 // batches or records

	includeAborted bool
}

func newDump(app *application) *cobra.Command {
	d := &dumper{application: app}
	command := &cobra.Command{
		Use:   "dump [TOPIC | TOPIC-PARTITION | LOG-ID | FILE]...",
		Short: "Inspect and verify a data directory offline",
		Long: `Inspect a data directory, read-only and without a broker.

Without arguments, print a summary. With a topic, partition (orders-3) or log
id, print its batches, including those only in the commit journal; --records
decodes them and --hex annotates every byte. With a file, print its contents:
segment, index, log.meta, snapshot, checkpoint, placement, journal or
metadata.db.

--records --json prints lines for produce --input json. It leaves out transaction
markers and aborted records. The field "says" marks those of open transactions.

--verify checks checksums, offset continuity and leader epochs, and cross-checks
log.meta, segments, indexes, the journal and metadata. It reports each corrupt
range with file, position, offsets and remedy, and exits with 6. With --records
it also decodes every record.

Any directory of a broker with several disks leads to the others. For a copy of
such a broker, list all directories. In the container image, --data-dir defaults
to the directory of the container's node.

A directory in use by a broker requires --live. Concurrent writes can look torn,
so log tails and the journal are then not verified.`,
		Example: `  ringlog dump --data-dir ./data
  ringlog dump --verify
  ringlog dump orders-0 --records --from 100 --limit 10
  ringlog dump ./data/logs/shard-0.checkpoint --hex
  ringlog dump orders --live --json | jq .base_offset`,
	}
	flags := command.Flags()
	flags.SortFlags = false
	flags.StringVar(&d.dataDir, "data-dir", "./data", "the broker's data `directory`; of several, any one or a comma-separated list")
	flags.BoolVar(&d.records, "records", false, "show records instead of batches; with --verify, decode every record")
	flags.BoolVar(&d.includeAborted, "include-aborted", false, "with --records --json, also print aborted records and transaction markers")
	flags.Int64Var(&d.from, "from", 0, "first `offset` to show")
	flags.Int64Var(&d.to, "until", -1, "`offset` to stop before; -1 is the end")
	flags.Int64Var(&d.limit, "limit", 0, "maximum number of batches, records or frames; 0 is no limit")
	flags.BoolVar(&d.hex, "hex", false, "show every byte, with the name of its field")
	flags.BoolVar(&d.verify, "verify", false, "check the whole data directory")
	flags.BoolVar(&d.live, "live", false, "read the directory even if a broker is using it")
	command.RunE = app.runs(func(ctx context.Context, what []string) error {
		if d.to < 0 {
			d.to = math.MaxInt64
		}
		if d.limit < 0 || d.from < 0 {
			return usageErrorf("--limit and --from must not be negative")
		}
		d.dataDir = app.chooseDataDir(ctx, command)
		return d.run(ctx, what)
	})
	return command
}

// run takes the lock of every directory that is read, and reads.
func (d *dumper) run(ctx context.Context, what []string) error {
	var files, names []string
	for _, argument := range what {
		info, err := os.Stat(argument)
		switch {
		case err == nil && !info.IsDir():
			files = append(files, argument)
		case err != nil && strings.ContainsRune(argument, filepath.Separator): // no topic has such a name
			if errors.Is(err, fs.ErrPermission) {
				return err
			}
			return &failure{exitNotFound, err, "name a file, or a topic, partition or log of --data-dir"}
		default:
			names = append(names, argument)
		}
	}
	if len(files) == 0 || len(names) > 0 {
		if err := d.findDirectories(); err != nil {
			return err
		}
		if d.alone != nil {
			fmt.Fprintf(d.errorOutput, "reading this directory alone: %v\n", d.alone)
		}
		release, err := d.hold(d.layout.MetadataDir)
		if err != nil {
			return err
		}
		defer release()
	}
	switch {
	case d.verify:
		return d.verifyStore(ctx)
	case len(what) == 0:
		return d.showStore()
	}
	for _, file := range files {
		if err := d.showFile(ctx, file); err != nil {
			return err
		}
	}
	if len(names) > 0 {
		return d.showLogs(ctx, names)
	}
	return nil
}

// hold keeps brokers away from a data directory while it is read, but with --live: who asks for that does so at any time, from a script perhaps,
// and a broker that starts meanwhile must not fail because of it.
func (d *dumper) hold(dataDir string) (release func(), err error) {
	give, err := server.HoldDirectory(dataDir)
	var locked *server.LockedError
	switch {
	case err == nil && d.live:
		return func() {}, give()
	case err == nil:
		return func() { _ = give() }, nil // the end of the process would do it too
	case errors.As(err, &locked) && d.live:
		fmt.Fprintf(d.errorOutput, "process %s writes to %s: the output is not a consistent snapshot, and log tails may look torn\n", locked.Holder, dataDir)
		return func() {}, nil
	case errors.As(err, &locked) && storedir.Is(dataDir):
		return nil, &failure{exitFailed, fmt.Errorf("process %s has the store in %s open", locked.Holder, dataDir),
			"close it for a consistent view, or read anyway with --live"}
	case errors.As(err, &locked):
		return nil, &failure{exitFailed, fmt.Errorf("a broker (process %s) uses %s", locked.Holder, dataDir),
			"stop it for a consistent view, or read anyway with --live"}
	}
	return nil, err
}

// metadata reads the metadata store of the data directory. While a broker has it open, a copy is read.
func (d *dumper) metadata(ctx context.Context, path string) (*raftctl.Inspection, error) {
	found, err := raftctl.Inspect(path)
	if !errors.Is(err, raftctl.ErrLocked) || !d.live {
		return found, err
	}
	// A copy may be torn by the write of one transaction; they are rare.
	for range 5 {
		if err = ctx.Err(); err != nil {
			return nil, err
		}
		if found, err = raftctl.InspectCopy(path); !errors.Is(err, raftctl.ErrCorrupt) {
			break
		}
	}
	return found, err
}

// enough says whether the limit is reached.
func (d *dumper) enough() bool { return d.limit > 0 && d.shown >= d.limit }

// holdFile keeps brokers away from the data directory that a file lies in, if it lies in one.
func (d *dumper) holdFile(path string) (release func(), err error) {
	dataDir, ok := dataDirectoryOf(path)
	if !ok {
		return func() {}, nil
	}
	return d.hold(dataDir)
}

// dataDirectoryOf finds the data directory that a file lies in; ok is false when it lies in none.
func dataDirectoryOf(path string) (dataDir string, ok bool) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", false
	}
	for range 3 { // DATA-DIR/logs/LOG-ID/file
		path = filepath.Dir(path)
		if storedir.Is(path) {
			return path, true
		}
		if layout, err := server.InspectLayout(path); err == nil {
			return layout.MetadataDir, true
		}
	}
	return "", false
}

// compareLabels orders partitions by topic and number.
func compareLabels(a, b string) int {
	topicA, partitionA := splitLabel(a)
	topicB, partitionB := splitLabel(b)
	return cmp.Or(cmp.Compare(topicA, topicB), cmp.Compare(partitionA, partitionB))
}

// splitLabel cuts a log's label, such as orders-3, into topic and partition; -1 when it is no partition's.
func splitLabel(label string) (topic string, partition int32) {
	at := strings.LastIndexByte(label, '-')
	if at < 0 {
		return label, -1
	}
	number, err := strconv.ParseInt(label[at+1:], 10, 32)
	if err != nil {
		return label, -1
	}
	return label[:at], int32(number)
}

// matchesLog says whether a name is of the log: its topic, its partition, its id, or the path of its
// directory.
func matchesLog(name, id, label string) bool {
	if name == id || name == label || strings.TrimSuffix(filepath.Base(name), "/") == id {
		return true
	}
	topic, _ := splitLabel(label)
	return name == topic
}
