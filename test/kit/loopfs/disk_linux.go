package loopfs

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"ringlog/admin/drill/loopdev"
	"ringlog/test/kit/volume"
)

func (d *Disk) attach(bytes int64, power volume.Power) {
	t := d.t
	t.Helper()
	findMaker(t, d.Kind)
	d.Path = filepath.Join(t.TempDir(), string(d.Kind))
	device, err := volume.Attach(bytes, power)
	if errors.Is(err, volume.ErrUnavailable) {
		t.Skipf("loopfs: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	d.device, d.fs = device, &FileSystem{Path: d.Path, t: t, kind: d.Kind, loop: device.Loop}
	t.Cleanup(func() {
		if err := errors.Join(d.fs.unmount(), device.Close()); err != nil {
			t.Error(err)
		}
	})
	err = loopdev.FormatAndMount(device.Loop, string(d.Kind), d.Path)
	if errors.Is(err, unix.ENODEV) {
		t.Skipf("loopfs: this kernel has no %s: %v", d.Kind, err)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// powerOn returns the error of the mount, with what the kernel has logged about it.
func (d *Disk) powerOn() (damage volume.Damage, kernelLog string, err error) {
	d.t.Helper()
	// A process that another test is starting can keep the file system alive after the unmount.
	if err := errors.Join(d.fs.unmount(), d.fs.awaitRelease()); err != nil {
		d.t.Fatal(err)
	}
	if damage, err = d.device.PowerOn(); err != nil {
		d.t.Fatal(err)
	}
	readLog, closeLog := followKernelLog()
	defer closeLog()
	if err := d.fs.mount(); err != nil {
		return damage, readLog(filepath.Base(d.device.Loop.Name()) + ")"), err
	}
	return damage, "", nil
}

// followKernelLog returns a function that reads the messages since this call that contain a text.
func followKernelLog() (read func(text string) string, end func()) {
	log, err := unix.Open("/dev/kmsg", unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return func(string) string { return fmt.Sprint("cannot open /dev/kmsg: ", err) }, func() {}
	}
	_, _ = unix.Seek(log, 0, unix.SEEK_END) // /dev/kmsg supports this
	read = func(text string) string {
		var found strings.Builder
		for entry := make([]byte, 8192); ; {
			n, err := unix.Read(log, entry)
			if err != nil {
				return found.String()
			}
			if _, message, _ := strings.Cut(string(entry[:n]), ";"); strings.Contains(message, text) {
				found.WriteString(message)
			}
		}
	}
	return read, func() { unix.Close(log) }
}
