package fsinfo

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestMediumOfDevices(t *testing.T) {
	medium := func(attributes string) Medium {
		dir := t.TempDir() + "/device"
		for attribute := range strings.FieldsSeq(attributes) {
			name, value, _ := strings.Cut(attribute, ":")
			path := filepath.Join(dir, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(value+"\n"), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		return Medium(strings.Join(deviceWords(dir), " "))
	}
	if got := medium("dm/uuid:LVM-a"); got != "lvm=53352442867c0c66" {
		t.Errorf("the stored form has changed to %s", got)
	}
	const lvm, a, b = "dm/uuid:LVM-a", " slaves/a/device/wwid:naa.5", " slaves/b/device/wwid:naa.5"
	const nested = lvm + " slaves/md0/md/level:raid1 slaves/md0/slaves/a/device/wwid:naa.5"
	const drbd = lvm + " slaves/drbd0/slaves/a/device/wwid:naa.5"
	for _, c := range []struct {
		before, after   string
		same, different bool
	}{
		{"dm/uuid:LVM-a dev:253:0", "dm/uuid:LVM-a dev:253:1", true, false},
		{"dm/uuid:LVM-a", "dm/uuid:LVM-b", false, true},
		{"dm/uuid:LVM-a", "", false, false},
		{"partition:1 ../device/wwid:naa.6001", "partition:1 ../device/wwid:naa.6002", false, true},
		{"device/serial:vol0123456789", "device/serial:vol0123456780", false, true},
		{"dm/uuid:CRYPT-a slaves/sda/device/wwid:naa.5001", "dm/uuid:CRYPT-b slaves/sdb/device/wwid:naa.5001", true, false},
		{"wwid:eui.0123456789abcdef", "wwid:uuid.1", false, false},
		{"device/wwid:t10.QEMU-scsi0", "device/wwid:t10.QEMU-scsi1", false, false},
		{lvm + a + "1", lvm + a + "2", false, true},
		{lvm + a + "1", lvm + b + "1", true, false},
		{lvm + a + "1" + b + "2", lvm + a + "3" + b + "2", true, false},
		{lvm + a + "1" + b + "2", lvm + a + "3" + b + "4", false, true},
		{lvm + a + "1 slaves/b/serial:x", lvm + a + "2 slaves/b/serial:x", true, false},
		{lvm + a + "1", lvm + " slaves/a/wwid:uuid.1", true, false},
		{nested + "1", nested + "2", false, true},
		{drbd + "1", drbd + "2", true, false},
		{"device/wwid:naa.60000000000000000e00000000010001", "device/wwid:naa.60000000000000000e00000000020001", false, false},
		{"device/wwid:naa.6001405a", "device/wwid:naa.6001405b", false, false},
		{"device/model:Linux wwid:uuid.1", "device/model:Linux wwid:uuid.2", false, false},
		{"serial:disk1", "serial:disk2", false, false},
	} {
		if same, different := medium(c.before).Compare(medium(c.after)); same != c.same || different != c.different {
			t.Errorf("%+v: same %t, different %t", c, same, different)
		}
	}
}

func TestMediumOfOtherFileSystemsIsUnknown(t *testing.T) {
	if m := MediumOf("/proc/self/stat"); m != "" {
		t.Errorf("got %q", m)
	}
}

func TestMediumOnNFSNeedsBothInodeAndBirthTime(t *testing.T) {
	medium := func(inode uint64, born int64) Medium {
		file := unix.Statx_t{Mask: unix.STATX_BTIME, Ino: inode, Btime: unix.StatxTimestamp{Sec: born}}
		return Medium(strings.Join(inodeWords(&file, &unix.Statfs_t{Type: unix.NFS_SUPER_MAGIC}), " "))
	}
	for now, want := range map[Medium][2]bool{medium(1, 1): {true, false}, medium(2, 2): {false, true}, medium(1, 2): {}, medium(2, 1): {}, medium(2, 0): {}} {
		if same, different := medium(1, 1).Compare(now); [2]bool{same, different} != want {
			t.Errorf("%q: same %t, different %t", now, same, different)
		}
	}
}
