package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"ringlog/admin/dump"
	"ringlog/engine/storedir"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server"
)

// storeReport is what a data directory holds; --json prints it as it is.
type storeReport struct {
	Directory string       `json:"directory"`
	Owner     *ownerReport `json:"owner,omitempty"`
	Disks     []diskReport `json:"disks,omitempty"` // if there are several
	Logs      []logReport  `json:"logs"`
	Journals  []ringReport `json:"journals"`
	Spills    []string     `json:"spills,omitempty"`
	Deleted   []string     `json:"deleted,omitempty"`
	Salvage   []string     `json:"salvage,omitempty"`
	Unknown   []string     `json:"unknown,omitempty"` // names that the engine does not give
}

type diskReport struct {
	Path  string `json:"path"`
	Logs  int    `json:"logs"`
	Error string `json:"error,omitempty"`
}

type logReport struct {
	dump.Summary
	Disk string `json:"disk,omitempty"`
}

type ownerReport struct {
	ClusterID   string `json:"cluster_id"`
	NodeID      int32  `json:"node_id"`
	DirectoryID string `json:"directory_id"`
	Formatted   bool   `json:"formatted"`
}

// ringReport is one commit journal at a glance.
type ringReport struct {
	Disk    string `json:"disk,omitempty"`
	Shard   int    `json:"shard"`
	Bytes   int64  `json:"bytes"`
	Run     uint64 `json:"run"`
	Frames  int    `json:"frames"`  // found, of all laps
	Needed  int    `json:"needed"`  // that a start merges
	Entries int    `json:"entries"` // of those
	Dropped int    `json:"dropped"` // behind the journal's end
	Damaged int    `json:"damaged"` // ranges of frames that were flushed and are bad
	Error   string `json:"error,omitempty"`
}

func newRingReport(r *dump.Ring) ringReport {
	report := ringReport{Shard: r.Shard, Bytes: r.Bytes, Run: r.Verdict.Run, Frames: len(r.Frames),
		Needed: len(r.Verdict.Take), Dropped: len(r.Verdict.Dropped), Damaged: len(r.Verdict.Damaged)}
	for _, frame := range r.Taken() {
		report.Entries += len(frame.Entries)
	}
	if err := errors.Join(r.HeadError, r.CheckpointError); err != nil {
		report.Error = err.Error()
	}
	return report
}

// showStore shows what the data directory holds.
func (d *dumper) showStore() error {
	disks, err := d.disks()
	if err != nil {
		return err
	}
	report := storeReport{Directory: d.dataDir, Logs: []logReport{}, Journals: []ringReport{}}
	if owner, err := server.ReadOwner(d.layout.MetadataDir); err == nil {
		report.Owner = &ownerReport{owner.ClusterID, owner.NodeID, fmt.Sprintf("%x", owner.DirectoryID), owner.Formatted}
	}
	for _, disk := range disks {
		if err := report.add(disk); err != nil {
			return err
		}
	}
	slices.SortStableFunc(report.Logs, func(a, b logReport) int { return compareLabels(a.Label, b.Label) })
	return d.print(report, func() { d.printStore(&report) })
}

func (report *storeReport) add(disk dump.Disk) error {
	if disk.Store == nil {
		report.Disks = append(report.Disks, diskReport{Path: disk.Path, Error: disk.Err.Error()})
		return nil
	}
	logs, journals, err := readLogs(disk)
	if err != nil {
		return err
	}
	if disk.Path != "" {
		report.Disks = append(report.Disks, diskReport{Path: disk.Path, Logs: len(logs)})
	}
	for _, log := range logs {
		if log.err != nil {
			report.Logs = append(report.Logs, logReport{dump.Summary{ID: log.id, Error: log.err.Error()}, disk.Path})
		} else {
			report.Logs = append(report.Logs, logReport{log.Summary(journals), disk.Path})
		}
	}
	for _, r := range journals.Rings {
		ring := newRingReport(r)
		ring.Disk = disk.Path
		report.Journals = append(report.Journals, ring)
	}
	for _, id := range disk.Store.Spills {
		report.Spills = append(report.Spills, filepath.Join(disk.Path, id.String()))
	}
	for _, name := range disk.Store.Deleted {
		report.Deleted = append(report.Deleted, filepath.Join(disk.Path, name))
	}
	for _, name := range disk.Store.Salvage {
		report.Salvage = append(report.Salvage, filepath.Join(disk.Path, name))
	}
	for _, name := range disk.Store.Strangers {
		report.Unknown = append(report.Unknown, filepath.Join(disk.Path, name))
	}
	return nil
}

func (d *dumper) printStore(report *storeReport) {
	if storedir.Is(report.Directory) {
		fmt.Fprintf(d.output, "%s: logs of a Go program (engine/store)\n", report.Directory)
	} else if o := report.Owner; o != nil {
		fmt.Fprintf(d.output, "%s: broker %d of cluster %s\n", report.Directory, o.NodeID, o.ClusterID)
	} else {
		fmt.Fprintf(d.output, "%s: owner unknown; ringlog.properties is missing or corrupt\n", report.Directory)
	}
	rows := [][]string{{"LOG", "ID", "START", "END", "SEGMENTS", "BYTES", "ON DISK", "IN THE JOURNAL ALONE"}}
	if len(report.Disks) > 0 {
		rows[0] = append(rows[0], "DISK")
	}
	for _, disk := range report.Disks {
		fmt.Fprintf(d.output, "disk %s: %s\n", disk.Path, cmp.Or(disk.Error, count(disk.Logs, "log")))
	}
	logs, unused := usersFirst(report.Logs)
	for i := range logs {
		s := &logs[i]
		if s.Error != "" {
			rows = append(rows, []string{s.Label, s.ID, s.Error})
			continue
		}
		row := []string{s.Label, s.ID, strconv.FormatInt(s.StartOffset, 10), strconv.FormatInt(s.EndOffset, 10), strconv.Itoa(s.Segments),
			strconv.FormatInt(s.Bytes, 10), strconv.FormatInt(s.DiskBytes, 10), count(s.JournalBatches, "batch")}
		if s.Disk != "" {
			row = append(row, s.Disk)
		}
		rows = append(rows, row)
	}
	table(d.output, rows)
	if unused > 0 {
		fmt.Fprintf(d.output, "and %s of %s, in which nothing was ever written; --json lists them too\n", count(unused, "partition"), meta.OffsetsTopic)
	}
	for i := range report.Journals {
		r := &report.Journals[i]
		if r.Disk != "" {
			fmt.Fprintf(d.output, "%s: ", r.Disk)
		}
		fmt.Fprintf(d.output, "journal of shard %d: run %d, %d bytes, %d frames, of which startup replays %d with %d entries\n", r.Shard, r.Run, r.Bytes, r.Frames, r.Needed, r.Entries)
		if r.Damaged > 0 || r.Error != "" {
			fmt.Fprintf(d.output, "  damaged: ringlog dump --verify --data-dir %s says where\n", report.Directory)
		}
	}
	for _, id := range report.Spills {
		fmt.Fprintf(d.output, "%s.spill: journal entries saved from a failed log\n", id)
	}
	for _, name := range report.Salvage {
		fmt.Fprintf(d.output, "%s: salvage; dump its *.log or *.spill files to see the records\n", name)
	}
	for _, name := range report.Unknown {
		fmt.Fprintf(d.output, "%s: unrecognized file name\n", name)
	}
}

// usersFirst puts the logs of the topic that the broker keeps for itself behind those of its users, and leaves
// out the unused: a broker that has seen a single group has 50 of them, and next to nothing in them.
func usersFirst(logs []logReport) (shown []logReport, unused int) {
	var own []logReport
	for _, log := range logs {
		switch topic, _ := splitLabel(log.Label); {
		case topic != meta.OffsetsTopic:
			shown = append(shown, log)
		case log.Error == "" && log.EndOffset == 0:
			unused++
		default:
			own = append(own, log)
		}
	}
	return append(shown, own...), unused
}

// verifyReport is what --verify found; --json prints it as it is.
type verifyReport struct {
	Directory string `json:"directory"`
	Whole     bool   `json:"whole"` // no damage
	*dump.Report
	Metadata string  `json:"metadata"` // "whole", or what is wrong with it
	Seconds  float64 `json:"seconds"`
}

// verifyStore checks the whole data directory.
func (d *dumper) verifyStore(ctx context.Context) error {
	disks, err := d.disks()
	if err != nil {
		return err
	}
	began := time.Now()
	options := dump.Options{Records: d.records, Live: d.live}
	result := verifyReport{Directory: d.dataDir, Metadata: "whole"}
	if storedir.Is(d.dataDir) {
		return d.verifyLibraryStore(ctx, disks[0], options, result)
	}
	path := raftctl.Path(d.layout.MetadataDir)
	found, metadataErr := d.metadata(ctx, path)
	switch {
	case metadataErr == nil:
		options.Image, options.NodeID = found.Image, found.NodeID
	case errors.Is(metadataErr, context.Canceled):
		return metadataErr
	case !dump.IsMetadataDamage(metadataErr):
		return fmt.Errorf("cannot verify %s, which may be intact: %w", path, metadataErr)
	default:
		result.Metadata = metadataErr.Error()
	}
	bar := d.bytesProgress("verify")
	options.Progress = bar.set
	result.Report, err = dump.VerifyDisks(ctx, disks, options)
	bar.done()
	if err != nil {
		return err
	}
	for _, disk := range d.layout.Disks {
		if disk.Restored {
			result.Notes = append(result.Notes, dump.Note{File: disk.Path, What: "the disk is an older copy than the metadata, and lacks what was written since"})
		}
	}
	if metadataErr != nil {
		result.Damages = append(result.Damages, dump.MetadataDamage(path, metadataErr))
	}
	if err := d.verifyOwner(&result, found); err != nil {
		return err
	}
	return d.reportVerified(result, began)
}

// verifyLibraryStore checks a directory of package engine/store, whose catalog takes the place of the metadata.
func (d *dumper) verifyLibraryStore(ctx context.Context, disk dump.Disk, options dump.Options, result verifyReport) (err error) {
	began, bar := time.Now(), d.bytesProgress("verify")
	options.Progress = bar.set
	result.Report, err = dump.VerifyLibraryStore(ctx, d.dataDir, disk, options)
	if bar.done(); err != nil {
		return err
	}
	for _, damage := range result.Damages {
		if damage.File == storedir.CatalogName {
			result.Metadata = damage.What
		}
	}
	return d.reportVerified(result, began)
}

func (d *dumper) reportVerified(result verifyReport, began time.Time) error {
	result.Whole, result.Seconds = len(result.Damages) == 0, time.Since(began).Seconds()
	if err := d.print(result, func() { d.printVerified(&result) }); err != nil {
		return err
	}
	if !result.Whole {
		return &failure{code: exitDamaged, cause: fmt.Errorf("%s is damaged in %s, %d of which may have cost records",
			d.dataDir, count(len(result.Damages), "place"), result.Lost())}
	}
	return nil
}

// verifyOwner holds ringlog.properties against the metadata.
func (d *dumper) verifyOwner(result *verifyReport, found *raftctl.Inspection) error {
	owner, err := server.ReadOwner(d.layout.MetadataDir)
	switch {
	case dump.IsUnreadable(err):
		return err
	case errors.Is(err, os.ErrNotExist):
		err = errors.New("it is missing")
	case err == nil && found != nil && (owner.ClusterID != found.ClusterID || owner.NodeID != found.NodeID):
		err = fmt.Errorf("it belongs to broker %d of cluster %s, but metadata.db to broker %d of cluster %s", owner.NodeID, owner.ClusterID, found.NodeID, found.ClusterID)
	}
	if err != nil {
		result.Damages = append(result.Damages, dump.OwnerDamage(err))
	}
	return nil
}

func (d *dumper) printVerified(result *verifyReport) {
	for i := range result.Damages {
		damage := &result.Damages[i]
		fmt.Fprintf(d.output, "DAMAGE (%s) %s\n    do: %s\n", damage.Severity, damage.String(), damage.Do)
	}
	for _, note := range result.Notes {
		where := note.File
		if note.Log != "" {
			where += ", log " + note.Log
		}
		fmt.Fprintf(d.output, "note: %s: %s\n", where, note.What)
	}
	fmt.Fprintf(d.output, "%s, %s, %d batches with %d records, %s, %s, %s that may be needed: %d bytes in %.1f s\n",
		count(result.Logs, "log"), count(result.Segments, "segment"), result.Batches, result.Records, count(result.Indexes, "index"), count(result.Snapshots, "snapshot"),
		count(result.Frames, "journal frame"), result.Bytes, result.Seconds)
	if result.Whole && d.live {
		fmt.Fprintf(d.output, "%s is whole as far as --live can tell: the newest records of each log and the journal were not verified\n", result.Directory)
	} else if result.Whole {
		fmt.Fprintf(d.output, "%s is whole\n", result.Directory)
	}
}
