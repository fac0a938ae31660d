package loop

import (
	"errors"
	"fmt"
	"runtime"

	"ringlog/net/stream"
)

// ErrUnsupported is returned by Listen where there are no event loops; net/stream
// serves every platform.
var ErrUnsupported = errors.New("loop: event loops are not supported on this platform")

// Options configure a Listener. Zero means the default that the field names.
type Options struct {
	// Options are those of connections, light or heavy. Loops is set by Listen.
	stream.Options

	// LoopCount is the number of event loops. Default DefaultLoopCount.
	LoopCount int
	// Host, if set, runs the loops while the process uses less than one core. No session may wait for it.
	// Without a host, and outside Linux, the loops are gnet's.
	Host Host
	// CPUs, if set, pins the loops' threads to these CPUs. It needs Linux. Such loops are never gnet's, which yield to the
	// Go scheduler before every sleep: on a locked thread, that costs two thread switches.
	CPUs []int
}

// Host is a thread that can run loops between its own work.
type Host interface {
	// Watch asks the host to call ready whenever descriptor is readable, until ready returns false. It does not block
	// or call ready itself. The host may never start, or stop without notice, and is then not asked again.
	// Closing the listener closes descriptor without ending the watch, so the host should end soon after.
	Watch(descriptor int, ready func() (again bool))
}

// LoopCountMax is the largest number of loops: more than there are cores in a machine that runs this.
const LoopCountMax = 256

// loopCountDefaultMax bounds the threads and descriptors that a listener takes by default.
const loopCountDefaultMax = 32

// cores respects CPU affinity and cgroup quotas. It is read before a server raises GOMAXPROCS.
var cores = min(runtime.GOMAXPROCS(0), runtime.NumCPU())

// DefaultLoopCount is one loop for every two cores, 32 at most: storage and heavy connections want
// cores too. On two cores, 32 clients with one small produce each at a time got 30,700 answers a second
// with one loop, 27,000 with two.
func DefaultLoopCount() int { return min((cores+1)/2, loopCountDefaultMax) }

// ensureDefaults fills in what is zero.
func (o *Options) ensureDefaults() {
	o.Options.EnsureDefaults()
	if o.LoopCount == 0 {
		o.LoopCount = DefaultLoopCount()
	}
}

// Validate reports everything that is wrong with options whose defaults are
// filled in.
func (o *Options) Validate() error {
	err := o.Options.Validate()
	if o.LoopCount < 1 || o.LoopCount > LoopCountMax {
		err = errors.Join(err, fmt.Errorf("LoopCount is %d, not 1 to %d", o.LoopCount, LoopCountMax))
	}
	if len(o.CPUs) > 0 && runtime.GOOS != "linux" {
		err = errors.Join(err, errors.New("CPUs is supported only on Linux"))
	}
	if o.Loops != nil {
		err = errors.Join(err, fmt.Errorf("the field Loops is set, to %T", o.Loops))
	}
	return err
}
