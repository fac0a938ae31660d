package doctor

import (
	"fmt"
	"slices"
	"strings"
)

func examineConfig(f *Facts, l *list) {
	switch {
	case f.Config.DeniedBy != "":
		l.fail("config", f.Config.Fault, "the requirements of this configuration cannot be checked",
			"run doctor as the user that the file belongs to: "+AsUser(f.Config.DeniedBy, "doctor …"))
	case f.Config.Fault != "":
		l.fail("config", f.Config.Fault, "a broker does not start with this configuration, so its requirements cannot be checked",
			"correct it; ringlog settings lists every setting with its default")
	}
}

func examineDirectory(f *Facts, l *list) {
	const check = "data-dir"
	d := &f.Directory
	switch {
	case d.Path == "":
	case d.Error != "" && d.DeniedBy != "":
		l.fail(check, d.Path+": "+d.Error, "this user cannot access it, so it cannot be checked",
			"run doctor and broker as the user that it belongs to: "+AsUser(d.DeniedBy, "doctor …")+"; or choose another one with --data-dir")
	case d.Error != "":
		l.fail(check, d.Path+": "+d.Error, "the broker cannot use its data directory", "check the path, its owner and its permissions, or choose another one with --data-dir")
	case kernelFileSystems[d.FileSystem]:
		l.fail(check, d.Path+" is in "+d.FileSystem+" at "+d.MountPoint+", a kernel pseudo file system", "it cannot store files",
			"choose a directory on a disk with --data-dir")
	case d.Writable == No && !d.Exists:
		l.fail(check, d.Path+" does not exist, and this user cannot create it", "the broker cannot create its data directory",
			"create it with the broker's user as owner, or choose another one with --data-dir")
	case d.Writable == No && d.DeniedBy != "":
		l.fail(check, d.Path+" cannot be written to by this user", "the broker cannot use its data directory",
			"run doctor and broker as the user that owns it: "+AsUser(d.DeniedBy, "doctor …")+"; or change the owner")
	case d.Writable == No:
		l.fail(check, d.Path+" cannot be written to by this user", "the broker cannot use its data directory",
			"run doctor and broker as the user that owns it, or change the owner")
	case !d.Exists:
		l.ok(check, "%s does not exist yet; the broker will create it", d.Path)
	case d.HasData && d.Owner == "":
		l.fail(check, d.Path+" holds files, but no ringlog.properties",
			"the broker refuses to format a directory that may hold existing data",
			"if the file was lost, restore it; otherwise choose an empty directory")
	case d.Holder != "":
		examineHolder(f, l, check)
	case d.Owner != "":
		l.ok(check, "%s holds the data of %s", d.Path, d.Owner)
	default:
		l.ok(check, "%s is empty; the broker will create a new cluster there", d.Path)
	}
}

// AsUser is the command line of a command of ringlog as another user, named as DeniedBy has it.
func AsUser(name, command string) string {
	if strings.HasPrefix(name, "#") { // a number, which a shell would take for a comment
		name = "'" + name + "'"
	}
	return "sudo -u " + name + " ringlog " + command
}

// examineHolder tells the broker that doctor is asked about from another one that uses the same data directory: with the
// latter serve refuses to start.
func examineHolder(f *Facts, l *list, check string) {
	d, b := &f.Directory, &f.Broker
	seen := d.Path + " is in use by process " + d.Holder
	if d.Owner != "" {
		seen = d.Path + " holds the data of " + d.Owner + " and is in use by process " + d.Holder
	}
	const (
		why = "ringlog serve with these settings refuses to start as long as that process runs: two brokers cannot share a data directory"
		do  = "if that is the intended broker, pass its settings to doctor (--config, --kafka-addr) or wait until it has started; otherwise choose another directory with --data-dir, or stop that broker first"
	)
	switch elsewhere := f.Network.ListenFree == Yes; {
	case elsewhere && b.HasDirectory == Yes:
		l.warn(check, seen+", the broker that answers at "+b.Asked+" and does not listen at "+f.Config.Listen, why, do)
	case elsewhere:
		l.fail(check, seen+", which does not listen at "+f.Config.Listen, why, do)
	case b.HasDirectory == No:
		l.fail(check, seen+", which is not the broker that answers at "+b.Asked, why, do)
	case b.HasDirectory == Yes:
		l.ok(check, "%s, the broker that answers at %s", seen, b.Asked)
	default:
		l.ok(check, "%s", seen)
	}
}

// kernelFileSystems hold what the kernel tells, and take no files of others. Root may write to their directories as far as
// access(2) knows, and yet make nothing there.
var kernelFileSystems = map[string]bool{
	"proc": true, "procfs": true, "sysfs": true, "devfs": true, "devpts": true, "cgroup": true, "cgroup2": true, "debugfs": true, "tracefs": true,
	"securityfs": true, "configfs": true, "pstore": true, "efivarfs": true, "bpf": true, "binfmt_misc": true, "selinuxfs": true, "fusectl": true,
}

// fileSystems that are not like a local disk, and why. Any other but ext4 and XFS is untested.
var fileSystems = map[string]struct {
	level   Level
	why, do string
}{
	"tmpfs":   {Error, "nothing in it survives a reboot, acknowledged or not", "put the data directory on a disk"},
	"ramfs":   {Error, "nothing in it survives a reboot, acknowledged or not", "put the data directory on a disk"},
	"overlay": {Warning, "it is the container's writable layer: records are deleted with the container, and the first write to a file copies it", "mount a volume there: docker run -v ringlog:/var/lib/ringlog"},
	"aufs":    {Warning, "it is the container's writable layer: records are deleted with the container", "mount a volume there"},
	"nfs":     {Warning, "fsync, locks and renames depend on the server's guarantees; each commit needs a network round trip", "use a local disk, or make sure that the export is sync and mounted hard"},
	"nfs4":    {Warning, "fsync, locks and renames depend on the server's guarantees; each commit needs a network round trip", "use a local disk, or make sure that the export is sync and mounted hard"},
	"cifs":    {Warning, "fsync depends on the server's guarantees; each commit needs a network round trip", "use a local disk"},
	"9p":      {Warning, "a host directory shared with a virtual machine: fsync may not reach the disk", "use a disk or a volume of the machine itself"},
	"v9fs":    {Warning, "a host directory shared with a virtual machine: fsync may not reach the disk", "use a disk or a volume of the machine itself"},
	"virtiofs": {Warning, "a host directory shared with a virtual machine (as by Docker Desktop): it is slow, and fsync may not reach the disk",
		"use a disk or a named volume of the machine itself"},
	"fuse":  {Warning, "fsync semantics depend on the FUSE implementation", "use ext4 or xfs"},
	"vfat":  {Warning, "it has no journal: power loss can corrupt the whole file system", "use ext4 or xfs"},
	"exfat": {Warning, "it has no journal: power loss can corrupt the whole file system", "use ext4 or xfs"},
	"btrfs": {Warning, "it is copy-on-write: overwrites need new space, so a nearly full disk rejects writes to preallocated files",
		"use ext4 or xfs; or keep a tenth of the disk free"},
	"zfs": {Warning, "it is copy-on-write without preallocation: a full disk rejects writes to reserved space, and direct I/O is emulated before OpenZFS 2.3",
		"use ext4 or xfs; or a dataset of its own with a reservation and recordsize=64K"},
}

func examineFileSystem(f *Facts, l *list) {
	const check = "file-system"
	d := &f.Directory
	if d.FileSystem == "" || d.Error != "" || kernelFileSystems[d.FileSystem] { // of the last data-dir has said it
		return
	}
	kind := d.FileSystem
	if strings.HasPrefix(kind, "fuse") && kind != "fuseblk" {
		kind = "fuse"
	}
	seen := d.FileSystem
	if d.MountPoint != "" {
		seen += " at " + d.MountPoint
	}
	known, is := fileSystems[kind]
	switch {
	case kind == "ext4" || kind == "xfs":
		l.ok(check, "%s", seen)
	case !is:
		l.warn(check, seen, "recovery from power cuts is tested only on ext4, XFS and Btrfs", "use ext4 or xfs for data that must survive a power loss")
	case known.level == Error:
		l.fail(check, seen, known.why, known.do)
	default:
		l.warn(check, seen, known.why, known.do)
	}
}

func examineMount(f *Facts, l *list) {
	const check = "mount"
	d := &f.Directory
	if len(d.MountOptions) == 0 || d.Error != "" {
		return
	}
	has := func(options ...string) string {
		for _, option := range d.MountOptions {
			if slices.Contains(options, option) {
				return option
			}
		}
		return ""
	}
	before := len(*l)
	if has("ro") != "" {
		l.fail(check, d.MountPoint+" is mounted read-only", "nothing can be written; the kernel remounts a file system read-only when it detects corruption",
			"check dmesg and run fsck, then: mount -o remount,rw "+d.MountPoint)
	}
	if option := has("nobarrier", "barrier=0"); option != "" {
		l.fail(check, d.MountPoint+" is mounted with "+option,
			"fsync stops at the device cache: power loss destroys acknowledged records unless the cache is battery-backed",
			"remove the option from /etc/fstab and mount it again")
	}
	if option := has("discard", "discard=async"); option == "discard" {
		l.warn(check, d.MountPoint+" is mounted with discard",
			"deleting a file can stall commits for 50 to 90 ms. Ringlog recycles segment files, but topic deletion and retention still delete some",
			"mount it without discard, and trim at a quiet time: systemctl enable --now fstrim.timer")
	}
	if option := has("sync", "dirsync"); option != "" {
		l.warn(check, d.MountPoint+" is mounted with "+option, "every write becomes synchronous; Ringlog already calls fsync where needed",
			"remove the option")
	}
	if option := has("data=journal"); option != "" {
		l.warn(check, d.MountPoint+" is mounted with "+option, "ext4 then writes every block twice and refuses direct I/O", "mount it with data=ordered, which is the default")
	}
	if len(*l) == before {
		l.ok(check, "%s", strings.Join(d.MountOptions, ","))
	}
}

func examineDirect(f *Facts, l *list) {
	const buffered = "I/O goes through the page cache: durability is the same, but lagging consumers evict pages that others need"
	switch d := &f.Directory; {
	case d.Error != "" || f.System.OS != "linux" || kernelFileSystems[d.FileSystem]:
	case d.Direct == No && d.FileSystem == "btrfs":
		l.ok("direct-io", "off on Btrfs, where a power cut can leave direct writes unreadable")
	case d.Direct == No && d.SectorBytes > 4096:
		l.warn("direct-io", fmt.Sprintf("the device of %s has sectors of %s, and direct I/O needs 4 KiB or less", d.Path, bytes(int64(d.SectorBytes))),
			buffered, "use a device with smaller logical sectors")
	case d.Direct == No:
		l.warn("direct-io", "the file system of "+d.Path+" does not support O_DIRECT",
			buffered, "ext4 and xfs support it; tmpfs since Linux 6.6")
	case d.Direct == Yes:
		l.ok("direct-io", "files open with O_DIRECT")
	}
}

func examineDevice(f *Facts, l *list) {
	const check = "device"
	d := &f.Directory
	if d.Device == "" {
		return
	}
	cache := ""
	switch d.WriteCache {
	case "write back":
		cache = ", with a write cache that each commit flushes"
	case "write through":
		cache = ", which reports no write cache: completed writes are assumed durable"
	}
	switch {
	case d.Rotational == Yes && isVirtual(d.Device):
		l.ok(check, "%s, a virtual disk%s; its rotational flag is ignored", d.Device, cache)
	case d.Rotational == Yes:
		l.warn(check, d.Device+", a rotational disk"+cache, "each fsync takes a rotation, 8 ms or more, which bounds commit latency",
			"use an SSD, or larger batches (linger.ms, batch.size). Some controllers misreport this flag: cat /sys/block/"+d.Device+"/queue/rotational")
	default:
		l.ok(check, "%s%s", d.Device, cache)
	}
}

// isVirtual says whether the host of a virtual machine made a device up, and what it says of
// itself: virtio calls every disk a turning one unless it is told otherwise.
func isVirtual(device string) bool {
	return strings.HasPrefix(device, "vd") || strings.HasPrefix(device, "xvd")
}

// metadataBytes is what everything but records and journals takes at first:
// metadata.db, checkpoints, manifests, indexes, and the first step of some logs.
const metadataBytes = 64 << 20

func examineSpace(f *Facts, l *list) {
	const check = "space"
	d, c := &f.Directory, &f.Config
	if d.TotalBytes == 0 || c.Fault != "" || d.Error != "" {
		return
	}
	missing := max(c.JournalBytes-d.JournalBytes, 0) // the next start writes it
	if d.Holder != "" {
		missing = 0 // the broker that runs has its journals, whatever the settings here say
	}
	seen := fmt.Sprintf("%s of %s are free", bytes(d.FreeBytes), bytes(d.TotalBytes))
	journals := fmt.Sprintf("commit journals need %s more", bytes(missing))
	remedy := "free disk space, or lower ringlog.journal.bytes"
	if d.JournalBytes > 0 {
		journals = fmt.Sprintf("the commit journals there have %s, and by these settings they would get %s", bytes(d.JournalBytes), bytes(c.JournalBytes))
		remedy = "pass the broker's settings to doctor (--config, --journal-bytes); if these are its settings: " + remedy
	}
	switch left := d.FreeBytes - missing; {
	case left < 0:
		l.fail(check, seen+"; "+journals, "with these settings the broker does not start: it preallocates its journals at startup", remedy)
	case left < c.KeptFreeBytes:
		if missing > 0 {
			seen += "; " + journals
		}
		l.fail(check, fmt.Sprintf("%s; %s are kept free (ringlog.disk.free.min.bytes)", seen, bytes(c.KeptFreeBytes)),
			"produce requests that need new space are rejected (KAFKA_STORAGE_ERROR); fetches still work",
			"delete topics or records, shorten retention, enlarge the disk, or keep less free")
	case left-c.KeptFreeBytes < max(metadataBytes, d.TotalBytes/20):
		l.warn(check, fmt.Sprintf("%s; %s are kept free, so %s are left for records", seen, bytes(c.KeptFreeBytes), bytes(left-c.KeptFreeBytes)),
			"produce requests are rejected once that is used", "shorten retention (retention.bytes, retention.ms) or enlarge the disk")
	default:
		l.ok(check, "%s; %s are kept free, %s are left for records", seen, bytes(c.KeptFreeBytes), bytes(left-c.KeptFreeBytes))
	}
}

// inodesMin is enough for some thousand logs.
const inodesMin = 20_000

func examineInodes(f *Facts, l *list) {
	switch d := &f.Directory; {
	case d.FilesTotal == 0 || d.Error != "":
	case d.FilesFree < inodesMin:
		l.warn("inodes", fmt.Sprintf("%d of %d inodes are free", d.FilesFree, d.FilesTotal),
			"each log needs a directory and several files; without inodes, topics and segments cannot be created",
			"remove small files, or make the file system with more inodes (mkfs.ext4 -i, xfs has no fixed number)")
	default:
		l.ok("inodes", "%d of %d are free", d.FilesFree, d.FilesTotal)
	}
}
