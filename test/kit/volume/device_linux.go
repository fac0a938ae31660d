package volume

import (
	"encoding/gob"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"ringlog/admin/drill/loopdev"
)

// ErrUnavailable means that this machine or user cannot have an emulated device.
var ErrUnavailable = errors.New("root, FUSE, loop devices and real-time scheduling with chrt are needed")

// Device is an emulated block device.
type Device struct {
	// Loop is the open device.
	Loop *os.File

	// calling allows one command at a time.
	calling  sync.Mutex
	commands *gob.Encoder
	replies  *gob.Decoder
	capped   bool
	// undo has the steps of Close, in reverse order.
	undo []func() error
}

// Attach makes a device whose power can be cut. It takes memory only for the blocks that are written.
func Attach(bytes int64, power Power) (*Device, error) {
	return attach(setup{Bytes: bytes, CanLosePower: true, Power: power})
}

func attach(setup setup) (_ *Device, err error) {
	d := &Device{}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("attach an emulated device: %w", err), d.Close())
		}
	}()
	image, err := d.serveImage(setup)
	if err != nil {
		return nil, err
	}
	defer image.Close() // the loop device holds it
	if d.Loop, err = loopdev.Attach(image); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	// A loop device keeps its settings for its next user.
	restore := func() error { return errors.Join(d.capDirtyPages(0), d.set("queue/write_cache", "write back")) }
	d.undo = append(d.undo, d.Loop.Close, restore)
	if err := unix.IoctlSetInt(int(d.Loop.Fd()), unix.LOOP_SET_DIRECT_IO, 1); err != nil {
		return nil, err
	}
	cacheMode := "write through" // the kernel then sends no flushes
	if setup.Power.VolatileCache {
		cacheMode = "write back"
	}
	if err := d.set("queue/write_cache", cacheMode); err != nil {
		return nil, err
	}
	return d, nil
}

// serveImage starts the server and opens its file. The file keeps its name until Close, because mkfs.btrfs tells
// loop devices apart by the names of their files.
func (d *Device) serveImage(setup setup) (*os.File, error) {
	if output, err := realTime("true").CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w: %w: %s", ErrUnavailable, err, output)
	}
	connection, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	defer connection.Close()
	point, err := os.CreateTemp("", "volume-image-")
	if err != nil {
		return nil, err
	}
	defer point.Close()
	d.undo = append(d.undo, func() error { return os.Remove(point.Name()) })
	if err := unix.Mount("volume", point.Name(), "fuse", 0, fmt.Sprintf("fd=%d,rootmode=%o,user_id=0,group_id=0", connection.Fd(), unix.S_IFREG)); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	d.undo = append(d.undo, func() error { return unix.Unmount(point.Name(), unix.MNT_DETACH) })
	err = d.startServer(connection, setup)
	connection.Close() // requests now fail, instead of hanging, if the server exits
	if err != nil {
		return nil, err
	}
	return os.OpenFile(point.Name(), os.O_RDWR, 0)
}

func realTime(program string) *exec.Cmd { return exec.Command("chrt", "--fifo", "10", program) }

func (d *Device) startServer(connection *os.File, setup setup) error {
	server := realTime(fmt.Sprintf("/proc/%d/exe", os.Getpid()))
	server.Env = append(os.Environ(), "GOMAXPROCS=1", serverVariable+"=1")
	server.ExtraFiles, server.Stderr = []*os.File{connection}, os.Stderr
	server.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // it must outlive Ctrl-C
	input, err := server.StdinPipe()
	if err != nil {
		return err
	}
	output, err := server.StdoutPipe()
	if err != nil {
		return err
	}
	if err := server.Start(); err != nil {
		return err
	}
	d.undo = append(d.undo, server.Wait, input.Close)
	d.commands, d.replies = gob.NewEncoder(input), gob.NewDecoder(output)
	if err := d.commands.Encode(setup); err != nil {
		return err
	}
	return d.replies.Decode(&reply{})
}

func (d *Device) call(c command) (r reply, err error) {
	d.calling.Lock()
	defer d.calling.Unlock()
	if err := d.commands.Encode(c); err != nil {
		return r, err
	}
	if err := d.replies.Decode(&r); err != nil {
		return r, err
	}
	if r.Failure != "" {
		return r, errors.New(r.Failure)
	}
	return r, nil
}

// SetSpeed applies to later requests.
func (d *Device) SetSpeed(speed Speed) error {
	_, err := d.call(command{Action: setSpeed, Speed: speed})
	return errors.Join(err, d.capDirtyPages(speed.DirtyBytes))
}

// IgnoreFlushes makes the device faulty: it completes flushes without writing its cache, and a cut loses the whole cache.
func (d *Device) IgnoreFlushes() error {
	_, err := d.call(command{Action: ignoreFlushes})
	return err
}

// Stall keeps the next write, and every third after it, in flight until the cut, so that others overtake them.
// It may be repeated to learn whether the first has arrived.
func (d *Device) Stall() (hasBegun bool, err error) {
	r, err := d.call(command{Action: stall})
	return r.HasStalled, err
}

// Cut cuts the power, and calls silence while the device completes no request. Whatever a program has acknowledged
// until silence returns, it has acknowledged on the strength of the requests that completed before the cut.
//
// The device then seems to work again, so that programs can end and the file system can be unmounted.
// PowerOn discards all of that.
func (d *Device) Cut(silence func()) error {
	if _, err := d.call(command{Action: cut}); err != nil {
		return err
	}
	silence()
	_, err := d.call(command{Action: thaw})
	return err
}

// PowerOn leaves the device with what has survived the cut. It must not be mounted.
func (d *Device) PowerOn() (Damage, error) {
	if err := unix.IoctlSetInt(int(d.Loop.Fd()), unix.BLKFLSBUF, 0); err != nil {
		return Damage{}, fmt.Errorf("drop the cached blocks of %s: %w", d.Loop.Name(), err)
	}
	r, err := d.call(command{Action: powerOn})
	return r.Damage, err
}

func (d *Device) capDirtyPages(bytes int64) error {
	wasCapped := d.capped
	switch d.capped = bytes > 0; {
	case d.capped:
		return errors.Join(d.set("bdi/strict_limit", "1"), d.set("bdi/max_bytes", fmt.Sprint(bytes)))
	case wasCapped:
		return errors.Join(d.set("bdi/strict_limit", "0"), d.set("bdi/max_ratio", "100"))
	}
	return nil
}

func (d *Device) set(attribute, value string) error {
	return os.WriteFile(filepath.Join("/sys/block", filepath.Base(d.Loop.Name()), attribute), []byte(value), 0)
}

// Close removes the device with its data.
func (d *Device) Close() (err error) {
	for _, step := range slices.Backward(d.undo) {
		err = errors.Join(err, step())
	}
	return err
}
