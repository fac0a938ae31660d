package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"ringlog/admin/doctor"
	"ringlog/admin/doctor/gather"
	"ringlog/server"
)

// examineDisks adds what startup would make of the directories, if the node has several. config must be valid.
func (e *examination) examineDisks(ctx context.Context, config *server.Config) {
	var disks []doctor.Disk
	if !e.step(ctx, "disk", strings.Join(config.Directories(), ", "), func(facts *doctor.Facts) { disks = examineLayout(facts, config) }) {
		return
	}
	for _, disk := range disks {
		e.step(ctx, "disk", disk.Path, func(facts *doctor.Facts) {
			disk.Directory = gather.Directory(disk.Path, server.LogsDirectory(disk.Path), config.IO)
			disk.NeededJournalBytes = facts.Config.JournalBytes / int64(len(config.Directories()))
			disk.KeptFreeBytes = config.KeptFreeBytes(disk.TotalBytes)
			facts.Disks = append(facts.Disks, disk)
		})
	}
}

// examineLayout returns the disks that need a check of their own.
func examineLayout(facts *doctor.Facts, config *server.Config) (disks []doctor.Disk) {
	layout, err := config.Layout()
	if err != nil {
		if facts.Directory.Error == "" {
			facts.DisksFault = err.Error()
		}
		return nil
	}
	if facts.OutdatedMetadata = layout.OutdatedMetadata; layout.MetadataMove != "" {
		from, _ := filepath.Abs(layout.MetadataDir) // only for the message
		facts.MetadataMove = &doctor.MetadataMove{From: from, To: layout.MetadataMove, Unfinished: layout.MoveUnfinished}
	}
	if layout.MoveUnfinished { // neither directory can be read as the node's until then
		facts.Directory.Error, facts.Directory.Owner = "", "a node whose metadata is being moved"
	}
	for _, d := range layout.GivenUp {
		facts.DisksGivenUp = append(facts.DisksGivenUp, d.Path)
	}
	for _, d := range layout.Disks {
		disk := doctor.Disk{Directory: doctor.Directory{Path: d.Path}, New: d.New, Restored: d.Restored, Metadata: sameDirectory(d.Path, layout.MetadataDir)}
		if d.Err != nil {
			disk.Offline = d.Err.Error()
		}
		if !disk.Metadata || len(layout.Disks) > 1 {
			disks = append(disks, disk)
		}
	}
	return disks
}

// sameDirectory also works for directories that do not exist yet.
func sameDirectory(absolute, other string) bool {
	a, errA := os.Stat(absolute)
	b, errB := os.Stat(other)
	other, _ = filepath.Abs(other)
	return absolute == other || errA == nil && errB == nil && os.SameFile(a, b)
}
