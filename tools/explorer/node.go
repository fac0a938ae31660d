package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/peerproxy"
	"ringlog/internal/base/pacing"
)

// node is a process with its disks and the faults that are in effect on it.
type node struct {
	*devcluster.Node
	dir   string
	disks []string
	argv  []string // without the settings of steps

	// The proxy in front of the peer port, if the node advertises one, runs only with the node. A stopped node then
	// refuses connections, which failover and `cluster recover` depend on.
	proxy    peerproxy.Network
	endProxy func()

	launcher []string // see reboot
	launched bool     // and not halted since
	settings []string
	previous bool // runs the previous release
	early    bool // see Plan.fencesEarly
	frozen   bool
	endSlow  func()
	removed  bool  // decommissioned
	spoiled  marks // no longer count as copies in its journals
	logStart int   // where the current process began in the log
}

func (n *node) isBroker() bool { return n.Kafka != "" }

// paths returns the mount point of a disk, if the node has it, or those of all disks.
func (n *node) paths(disk string) (paths []string) {
	for _, name := range n.disks {
		if disk == "" || disk == name {
			paths = append(paths, filepath.Join(n.dir, name))
		}
	}
	return paths
}

// dataDirs is the --data-dir of the commands that work on a stopped node.
func (n *node) dataDirs() string { return strings.Join(n.paths(""), ",") }

func (n *node) clockFile() string { return filepath.Join(n.dir, "clock") }

func (n *node) launch(binary string) error {
	if n.Running() || n.removed {
		return nil
	}
	n.Argv = slices.Concat(n.launcher, []string{binary}, n.argv[1:])
	for _, setting := range n.settings {
		n.Argv = append(n.Argv, "--set", setting)
	}
	n.Argv = append(n.Argv, "--set", "ringlog.replica.stall.ms=300") // replica.lag.time.max.ms would turn it off
	if n.early {                                                     // the silence cannot be shorter, so the session has to be longer
		n.Argv = append(n.Argv, "--set", "ringlog.leader.silence.ms=1500", "--set", "broker.session.timeout.ms=2250")
	}
	n.launched, n.frozen, n.logStart = true, false, len(n.log())
	if n.PeerAdvertised != "" && n.endProxy == nil {
		ctx, cancel := context.WithCancel(context.Background())
		n.endProxy = cancel
		// A child that this process has just forked holds the previous listener until it has executed its program.
		if err := devcluster.Await(ctx, "the proxy's port", func(context.Context) error { return n.proxy.Add(ctx, n.Node, n.PeerAdvertised) }); err != nil {
			return err
		}
	}
	return n.Launch()
}

func (n *node) log() []byte {
	text, _ := os.ReadFile(n.Log) // missing until the first launch
	return text
}

// lastWords returns the final lines of the latest process.
func (n *node) lastWords() string {
	lines := strings.Split(strings.TrimSpace(string(n.log()[n.logStart:])), "\n")
	last := len(lines) - 1
	for last > 0 && !strings.HasPrefix(lines[last], "ringlog:") && !strings.HasPrefix(lines[last], "time=") {
		last--
	}
	return strings.Join(lines[last:], " ")
}

// panicLine returns the first line of a panic in the node's log, or "".
func (n *node) panicLine() string {
	for line := range bytes.Lines(n.log()) {
		if bytes.HasPrefix(line, []byte("panic: ")) || bytes.HasPrefix(line, []byte("fatal error: ")) {
			return string(bytes.TrimSpace(line))
		}
	}
	return ""
}

func (n *node) kill() {
	n.stopSlowing()
	n.Kill()
	n.launched = false
	if n.endProxy != nil {
		n.endProxy()
		n.proxy.Wait()
		n.endProxy = nil
	}
}

// stop ignores the exit code: a node without a quorum or a disk may fail to shut down cleanly.
func (n *node) stop() {
	n.stopSlowing()
	_ = n.Stop()
	n.kill()
}

func (n *node) freeze() {
	n.stopSlowing()
	n.frozen = true
	n.Pause()
}

func (n *node) thaw() {
	n.stopSlowing()
	n.frozen = false
	n.Resume()
}

// slow lets the process run for a small share of the time, often enough to keep its session.
func (n *node) slow(ctx context.Context) {
	n.thaw()
	if !n.Running() {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	process := *n.Node // a restart must not change which process is signalled
	running.Go(func() {
		for ctx.Err() == nil {
			process.Pause()
			_ = pacing.Sleep(ctx, sessionTimeout/6)
			process.Resume()
			_ = pacing.Sleep(ctx, 15*time.Millisecond)
		}
	})
	n.endSlow = func() { cancel(); running.Wait() }
}

func (n *node) stopSlowing() {
	if n.endSlow != nil {
		n.endSlow()
		n.endSlow = nil
	}
}

// suspend freezes the node, waits until all its threads have stopped, and returns what undoes that.
func (n *node) suspend(ctx context.Context) (resume func()) {
	frozen, slow := n.frozen, n.endSlow != nil
	n.freeze()
	for n.Running() && slices.ContainsFunc(glob(fmt.Sprint("/proc/", n.PID), "task", "*", "stat"), threadRuns) && ctx.Err() == nil {
		_ = pacing.Sleep(ctx, time.Millisecond)
	}
	return func() {
		if slow {
			n.slow(ctx)
		} else if !frozen {
			n.thaw()
		}
	}
}

func threadRuns(statFile string) bool {
	stat, _ := os.ReadFile(statFile) // the thread may have ended
	return bytes.Contains(stat, []byte(") R ")) || bytes.Contains(stat, []byte(") D ")) || bytes.Contains(stat, []byte(") S ")) && !bytes.Contains(stat, []byte("(iou-"))
}
