package server

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestSealMatchesTheFixtureAndOnlyItsFile(t *testing.T) {
	want, err := os.ReadFile("testdata/disks/a/" + sealName)
	mustSucceed(t, err)
	file := unix.Statx_t{Mnt_id: 2147483690, Dev_major: 259, Dev_minor: 1, Ino: 131075, Size: 214, Ctime: unix.StatxTimestamp{Sec: 1700000000, Nsec: 5}}
	if got := identityText("0f6e1c52-7d0b-4a39-9c41-5b2a8e3d7f10\n", &file); got != string(want) {
		t.Errorf("the seal is %q", got)
	}
	dir, restored := t.TempDir(), t.TempDir()
	mustSucceed(t, replaceFile(dir, locationsName, locations{}.text()))
	new(locationTable).seal(dir)
	mustSucceed(t, os.CopyFS(restored, os.DirFS(dir)))
	if supported := fileIdentity(filepath.Join(dir, locationsName)) != ""; sealed(dir) != supported || sealed(restored) {
		t.Errorf("sealed: the original %t, a copy %t; the kernel can tell: %t", sealed(dir), sealed(restored), supported)
	}
}
