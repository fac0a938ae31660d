package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"ringlog/admin/dump"
	"ringlog/engine/storedir"
	"ringlog/server"
)

// findDirectories sets the layout. A directory that leads to no node, because its identity or the metadata disk is lost
// or it is a copy of one disk, is read alone.
func (d *dumper) findDirectories() error {
	if storedir.Is(d.dataDir) {
		d.layout = server.Layout{MetadataDir: d.dataDir, Disks: []server.Disk{{Path: d.dataDir}}}
		return nil
	}
	layout, err := server.InspectLayout(d.dataDir)
	if _, missing := os.Stat(d.dataDir); err != nil && missing != nil && strings.Contains(d.dataDir, ",") {
		return err
	}
	if err != nil {
		if _, plain := err.(*fs.PathError); !plain && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, server.ErrWrongNode)) {
			d.alone = err
		}
		layout = server.Layout{MetadataDir: d.dataDir, Disks: []server.Disk{{Path: d.dataDir}}}
	}
	for _, disk := range layout.GivenUp { // the metadata may not know yet that their logs were created
		layout.Disks = append(layout.Disks, server.Disk{Path: disk.Path, Err: errors.New("it is replaced or not listed, and the next startup gives it up")})
	}
	d.layout = layout
	return nil
}

// disks opens the engine's part of each directory. The path of an only disk is empty, so that reports leave it out.
func (d *dumper) disks() (disks []dump.Disk, err error) {
	for _, found := range d.layout.Disks {
		logs := server.LogsDirectory(found.Path)
		disk := dump.Disk{Path: logs, Err: found.Err}
		if disk.Err == nil {
			disk.Store, disk.Err = dump.Open(os.DirFS(logs))
		}
		switch only := len(d.layout.Disks) == 1; {
		case only && errors.Is(disk.Err, fs.ErrNotExist):
			return nil, &failure{exitNotFound, fmt.Errorf("there is no data directory at %s: it has no %s", d.dataDir, filepath.Base(logs)), "name it: --data-dir DIRECTORY"}
		case only && found.Err == nil && disk.Err != nil, dump.IsUnreadable(disk.Err):
			return nil, disk.Err
		case only && disk.Err == nil:
			disk.Path = ""
		}
		disks = append(disks, disk)
	}
	if len(disks) == 0 {
		return nil, &failure{exitNotFound, fmt.Errorf("there is no data directory at %s", d.dataDir), "name it: --data-dir DIRECTORY"}
	}
	return disks, nil
}

// storedLog is a log with what is needed to read it. Its manifest is unreadable if err is set.
type storedLog struct {
	*dump.Log
	id       string
	err      error
	disk     string
	journals *dump.Journals
}

// readLogs reads the manifests and journals of a disk.
func readLogs(disk dump.Disk) (logs []storedLog, journals *dump.Journals, err error) {
	if journals, err = disk.Store.ReadJournals(); err != nil {
		return nil, nil, err
	}
	for _, id := range disk.Store.LogIDs {
		log, err := disk.Store.Log(id)
		logs = append(logs, storedLog{log, id.String(), err, disk.Path, journals})
	}
	return logs, journals, nil
}

// allLogs returns the logs of the disks that can be read, and warns of the others.
func (d *dumper) allLogs() (all []storedLog, err error) {
	disks, err := d.disks()
	for _, disk := range disks {
		if disk.Store == nil {
			fmt.Fprintf(d.errorOutput, "skipping the disk %s: %v\n", disk.Path, disk.Err)
			continue
		}
		logs, _, err := readLogs(disk)
		if err != nil {
			return nil, err
		}
		all = append(all, logs...)
	}
	return all, err
}
