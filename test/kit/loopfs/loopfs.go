package loopfs

// Kind names a kind of file system, as mount(8) spells it.
type Kind string

// The kinds.
const (
	Ext4  Kind = "ext4"
	XFS   Kind = "xfs"
	Btrfs Kind = "btrfs"
)

// remedy is said whenever a test that needs a file system of its own is skipped.
const remedy = "file systems on loop devices need Linux, root (CAP_SYS_ADMIN), /dev/loop-control, e2fsprogs, xfsprogs and btrfs-progs: " +
	"run tools/install-test-tools.sh and then the test as root, outside of containers that forbid mounts"
