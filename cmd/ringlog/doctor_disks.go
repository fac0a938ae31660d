package main

import (
	"os"
	"path/filepath"

	"ringlog/doctor"
	"ringlog/doctor/gather"
	"ringlog/server"
)

// examineDisks adds what startup would make of the directories, if the node has several. config must be valid.
func examineDisks(facts *doctor.Facts, config *server.Config) {
	layout, err := config.Layout()
	if err != nil {
		if facts.Directory.Error == "" {
			facts.DisksFault = err.Error()
		}
		return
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
		disk := doctor.Disk{Directory: gather.Directory(d.Path, server.LogsDirectory(d.Path), config.IO), New: d.New, Restored: d.Restored}
		if d.Err != nil {
			disk.Offline = d.Err.Error()
		}
		disk.Metadata = sameDirectory(d.Path, layout.MetadataDir)
		if disk.Metadata && len(layout.Disks) == 1 {
			return
		}
		disk.NeededJournalBytes = facts.Config.JournalBytes / int64(len(config.Directories()))
		disk.KeptFreeBytes = config.KeptFreeBytes(disk.TotalBytes)
		facts.Disks = append(facts.Disks, disk)
	}
}

// sameDirectory also works for directories that do not exist yet.
func sameDirectory(absolute, other string) bool {
	a, errA := os.Stat(absolute)
	b, errB := os.Stat(other)
	other, _ = filepath.Abs(other)
	return absolute == other || errA == nil && errB == nil && os.SameFile(a, b)
}
