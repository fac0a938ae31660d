package fsinfo

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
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
