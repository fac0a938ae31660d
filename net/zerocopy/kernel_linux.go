package zerocopy

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"

	"ringlog/internal/base/stripe"
)

const (
	// pipeBytes is the largest pipe that an unprivileged process gets by default.
	pipeBytes = 1 << 20
	// pipesMax is half of what Linux allows a user by default.
	pipesMax = 32

	hugePageSettings = "/sys/kernel/mm/transparent_hugepage/"
)

// kernel is the descriptors that splicing needs.
type kernel struct {
	diag  *socketDiag
	null  int // /dev/null, which takes what a socket left in a pipe
	inUse stripe.Slots
	pipes [pipesMax]*pipe // by slot; nil until one is needed
}

// pipe is empty while it is idle.
type pipe struct{ read, write, slot int }

func openKernel() (*kernel, error) {
	if err := checkHugePages(); err != nil {
		return nil, err
	}
	diag, err := openSocketDiag()
	if err != nil {
		return nil, err
	}
	k := &kernel{diag: diag, inUse: make(stripe.Slots, min(runtime.GOMAXPROCS(0)+4, pipesMax))}
	if k.null, err = unix.Open(os.DevNull, unix.O_WRONLY|unix.O_CLOEXEC, 0); err == nil {
		err = k.probe()
	}
	if err != nil {
		k.close()
		return nil, fmt.Errorf("cannot splice: %w", err)
	}
	return k, nil
}

// checkHugePages rejects systems on which replacing a page would cost more than copying it.
func checkHugePages() error {
	mode, _ := os.ReadFile(hugePageSettings + "enabled")
	size, _ := os.ReadFile(hugePageSettings + "hpage_pmd_size")
	if len(mode) == 0 || strings.Contains(string(mode), "[never]") || strings.TrimSpace(string(size)) != fmt.Sprint(pageBytes) {
		return errors.New("transparent huge pages of 2 MiB are not enabled")
	}
	return nil
}

// probe detects sandboxes that deny vmsplice, as the default seccomp profiles of some container runtimes do.
func (k *kernel) probe() error {
	p, err := k.takePipe()
	if err != nil {
		return err
	}
	n, err := vmsplice(p.write, []unix.Iovec{iovecOf([]byte{0})})
	k.putPipe(p, n)
	return os.NewSyscallError("vmsplice", err)
}

var errPipesInUse = errors.New("all pipes are in use")

func (k *kernel) takePipe() (pipe, error) {
	slot, free := k.inUse.TryAcquire()
	if !free {
		return pipe{}, errPipesInUse
	}
	if p := k.pipes[slot]; p != nil {
		return *p, nil
	}
	var ends [2]int
	if err := unix.Pipe2(ends[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		k.inUse.Release(slot)
		return pipe{}, os.NewSyscallError("pipe2", err)
	}
	p := pipe{read: ends[0], write: ends[1], slot: slot}
	if _, err := unix.FcntlInt(uintptr(p.write), unix.F_SETPIPE_SZ, pipeBytes); err != nil {
		k.closePipe(p)
		return pipe{}, fmt.Errorf("resizing a pipe to %d bytes (see fs.pipe-max-size): %w", pipeBytes, err)
	}
	k.pipes[slot] = new(p)
	return p, nil
}

// putPipe returns a pipe that still holds left bytes. They must never reach another connection.
func (k *kernel) putPipe(p pipe, left int) {
	if left > 0 {
		if n, _ := unix.Splice(p.read, nil, k.null, nil, left, unix.SPLICE_F_NONBLOCK); int(n) != left {
			k.closePipe(p)
			return
		}
	}
	k.inUse.Release(p.slot)
}

func (k *kernel) closePipe(p pipe) {
	_, _ = unix.Close(p.read), unix.Close(p.write)
	k.pipes[p.slot] = nil
	k.inUse.Release(p.slot)
}

func (k *kernel) close() {
	for _, p := range k.pipes {
		if p != nil {
			k.closePipe(*p)
		}
	}
	_ = unix.Close(k.null)
	k.diag.close()
}

// queued adds the socket's send queue and, if the peer is in this network namespace, the peer's receive queue:
// over loopback the pages travel there.
func (k *kernel) queued(socket endpoints) (bytes int64, known bool) {
	own, err := k.diag.query(socket)
	if err != nil {
		return 0, false
	}
	peer, err := k.diag.query(endpoints{local: socket.remote, remote: socket.local})
	return own.unacknowledged + peer.unread, err == nil
}
