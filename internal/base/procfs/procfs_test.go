package procfs

import (
	"testing"
)

const mountinfo = `22 27 0:20 / /proc rw,nosuid,nodev shared:13 - proc proc rw
27 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw,errors=remount-ro
40 27 259:2 / /var/lib rw,noatime shared:20 - xfs /dev/nvme0n1p2 rw,attr2,discard
41 40 0:33 / /var/lib/with\040space ro,relatime shared:21 - tmpfs tmpfs rw,size=1024k
broken line
`

func TestTheMountOfADirectoryIsFound(t *testing.T) {
	for at, wanted := range map[string]string{
		"/srv/me": "/", "/var/lib": "/var/lib", "/var/lib/ringlog": "/var/lib", "/var/library": "/", "/var/lib/with space/x": "/var/lib/with space",
	} {
		if m, ok := MountOf(mountinfo, at); !ok || m.Point != wanted {
			t.Errorf("%s is on %+v", at, m)
		}
	}
	m, _ := MountOf(mountinfo, "/var/lib/ringlog")
	if m.Kind != "xfs" || m.Device != "259:2" || m.Source != "/dev/nvme0n1p2" || len(m.Options) != 4 || m.Options[3] != "discard" {
		t.Errorf("%+v", m)
	}
	// The mount is read-only although its file system is not.
	if m, _ := MountOf(mountinfo, "/var/lib/with space"); m.Options[0] != "ro" || len(m.Options) != 3 {
		t.Errorf("%+v", m)
	}
	if _, ok := MountOf("", "/"); ok {
		t.Error("a mount was found in nothing")
	}
}
