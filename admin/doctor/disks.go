package doctor

import "slices"

// Disk is one of several directories for logs.
type Disk struct {
	Directory
	// Offline is why the broker would not use it, or empty.
	Offline string `json:"offline,omitempty"`
	// Metadata: it is also Facts.Directory. New: startup would format it. Restored: it is an older copy of the disk.
	Metadata bool `json:"metadata"`
	New      bool `json:"new"`
	Restored bool `json:"restored"`
	// NeededJournalBytes and KeptFreeBytes are Config.JournalBytes and Config.KeptFreeBytes for this disk.
	NeededJournalBytes int64 `json:"needed_journal_bytes"`
	KeptFreeBytes      int64 `json:"kept_free_bytes"`
}

// MetadataMove is a move of the node's identity and metadata to another directory.
type MetadataMove struct {
	From string `json:"from"`
	To   string `json:"to"`
	// Unfinished says that an earlier startup was interrupted in it.
	Unfinished bool `json:"unfinished"`
}

func examineMetadataMove(f *Facts, l *list) {
	const check = "metadata"
	if m := f.MetadataMove; m != nil && m.Unfinished {
		l.warn(check, "the next startup finishes moving the metadata from "+m.From+" to "+m.To, "an earlier startup was interrupted",
			"keep both directories mounted until the node is ready")
	} else if m != nil {
		l.warn(check, "the next startup moves the metadata from "+m.From+" to "+m.To, "the node then needs "+m.To+", and the old copy is deleted",
			"keep both directories mounted until the node is ready, and then back it up; to prevent the move, set metadata.log.dir to "+m.From)
	}
	for _, path := range f.OutdatedMetadata {
		l.warn(check, path+" has metadata from before it moved to another directory", "the next startup sets that copy aside, and does not use it",
			"to return to that state, restore all directories of the node as of one moment")
	}
}

func examineDisks(f *Facts, l *list) {
	const check = "disk"
	examineMetadataMove(f, l)
	if f.DisksFault != "" {
		l.fail(check, f.DisksFault, "the broker does not start with these directories", "correct data-dir (log.dirs), or the mounts")
	}
	for _, path := range f.DisksGivenUp {
		l.warn(check, path+" was a disk of this broker, and is now replaced or not listed",
			"the next startup gives it up: its replicas are copied from other brokers, and partitions without another replica stay offline",
			"if that is not intended, mount the disk and list it in data-dir (log.dirs)")
	}
	for i := range f.Disks {
		d := &f.Disks[i]
		shared := slices.IndexFunc(f.Disks[:i], func(o Disk) bool { return o.Offline == "" && o.MountPoint != "" && o.MountPoint == d.MountPoint })
		switch {
		case d.DeniedBy != "":
			l.fail(check, d.Path+" cannot be used by this user", "this user cannot access it, so it cannot be checked",
				"run doctor and broker as the user that it belongs to: "+AsUser(d.DeniedBy, "doctor …"))
		case d.Offline != "":
			l.fail(check, d.Path+" is offline: "+d.Offline, "the broker runs without it: its replicas are out of sync, and partitions without another replica are unavailable",
				"mount or repair the disk; a running broker reopens it, unless ringlog cluster status asks for a restart; for a new, empty disk in its place: ringlog disk replace "+d.Path)
		case d.Error != "" || d.Writable == No || kernelFileSystems[d.FileSystem]:
			l.fail(check, d.Path+": "+orElse(d.Error, "it cannot be written to"), "the broker cannot store logs there", "check the path, its owner and its permissions")
		case d.Restored:
			l.warn(check, d.Path+" is an older copy of the disk, or may be one", "it lacks anything written since; unless other brokers have all of that, it is not used until you run ringlog disk accept",
				"if that is not intended, mount the current disk before the broker starts")
		case shared >= 0:
			l.warn(check, d.Path+" and "+f.Disks[shared].Path+" are both on the file system at "+d.MountPoint, "they fill up and fail together, and share one disk's throughput",
				"check that each disk is mounted")
		case d.New:
			l.ok(check, "%s is empty; the broker will add it as a disk", d.Path)
		default:
			l.ok(check, "%s is a disk of this broker", d.Path)
		}
	}
}

// examineStorage applies the rules for a file system to each directory, and names it if there are several.
func examineStorage(f *Facts, l *list) {
	apply := func(f *Facts) {
		for _, rule := range []func(*Facts, *list){examineFileSystem, examineMount, examineDirect, examineDevice, examineSpace, examineInodes} {
			rule(f, l)
		}
	}
	if len(f.Disks) == 0 {
		apply(f)
		return
	}
	disks := f.Disks
	if !slices.ContainsFunc(disks, func(d Disk) bool { return d.Metadata }) {
		disks = append([]Disk{{Directory: f.Directory}}, disks...)
	}
	for i := range disks {
		d, of, first := &disks[i], *f, len(*l)
		if d.Offline != "" { // the file system would be that of the mount point
			continue
		}
		of.Directory = d.Directory
		of.Directory.Holder = f.Directory.Holder
		of.Config.JournalBytes, of.Config.KeptFreeBytes = d.NeededJournalBytes, d.KeptFreeBytes
		apply(&of)
		for n := first; n < len(*l); n++ {
			(*l)[n].Seen = d.Path + ": " + (*l)[n].Seen
		}
	}
}
