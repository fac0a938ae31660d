package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/perf"
	"ringlog/perf/lab"
)

const portsPerCluster = devcluster.Ports

// cluster is the running processes of one server.
type cluster struct {
	options *options
	nodes   int
	port    int
	dir     string
	log     *os.File
	// volumeDirs hold the data if the nodes are on emulated volumes.
	volumeDirs []string

	target  lab.Target
	version string
	// rising is set if warming ended before the throughput was flat.
	rising bool
	// warmedWith has the loads that the server was warmed with.
	warmedWith []string
	// commands start the processes of target.PIDs.
	commands [][]string
	// interrupted is the process whose exit is expected.
	interrupted atomic.Int64
	// tlsSettings is nil without TLS. tlsAddress and tlsDial are for a listener that uses it.
	tlsSettings []string
	tlsAddress  string
	tlsDial     perf.Dialer

	// alive ends when the cluster is stopped or one of its processes exits.
	alive     context.Context
	terminate context.CancelCauseFunc
	processes sync.WaitGroup
}

func startCluster(ctx context.Context, o *options, s system, nodes, port int) (c *cluster, err error) {
	c = &cluster{options: o, nodes: nodes, port: port}
	if err := c.checkPorts(); err != nil {
		return nil, err
	}
	if c.log, err = os.Create(filepath.Join(o.out, fmt.Sprintf("%s-%d.log", s.server, nodes))); err != nil {
		return nil, err
	}
	c.alive, c.terminate = context.WithCancelCause(context.WithoutCancel(ctx))
	if c.dir, err = os.MkdirTemp(o.dataDir, "peers-"+s.server+"-"); err == nil {
		defer context.AfterFunc(ctx, func() { c.terminate(nil) })()
		c.target.DataDir = c.dir
		err = s.start(c.alive, c)
	}
	if err != nil {
		c.stop()
		return nil, fmt.Errorf("start %s (log: %s): %w", s.server, c.log.Name(), err)
	}
	return c, nil
}

// checkPorts makes sure that no load is sent to a server that is already running.
func (c *cluster) checkPorts() error {
	for offset := range portsPerCluster {
		listener, err := net.Listen("tcp", c.address(offset))
		if err != nil {
			return fmt.Errorf("%w: choose another -base-port", err)
		}
		listener.Close()
	}
	return nil
}

func (c *cluster) address(offset int) string { return fmt.Sprint("127.0.0.1:", c.port+offset) }

// spawn adds a node.
func (c *cluster) spawn(stdout io.Writer, program string, arguments ...string) error {
	c.target.PIDs, c.commands = append(c.target.PIDs, 0), append(c.commands, append([]string{program}, arguments...))
	return c.launch(len(c.commands)-1, stdout)
}

// launch starts a node in its own process group, so that it outlives Ctrl-C until the run has cleaned up.
func (c *cluster) launch(node int, stdout io.Writer) error {
	command := gently(c.alive, c.commands[node][0], c.commands[node][1:]...)
	command.Stdout, command.Stderr = stdout, c.log
	if err := command.Start(); err != nil {
		return err
	}
	c.target.PIDs[node] = command.Process.Pid
	c.processes.Go(func() {
		if err := command.Wait(); c.interrupted.Load() != int64(command.Process.Pid) {
			c.terminate(fmt.Errorf("%s exited: %v", filepath.Base(command.Path), err))
		}
	})
	return nil
}

// interrupt signals a node, calls meanwhile, and then resumes or restarts the node.
func (c *cluster) interrupt(ctx context.Context, node int, signal syscall.Signal, meanwhile func() error) error {
	pid := c.target.PIDs[node]
	c.interrupted.Store(int64(pid))
	if err := syscall.Kill(pid, signal); err != nil {
		return err
	}
	if signal == syscall.SIGSTOP {
		err := awaitStopped(ctx, pid)
		if err == nil {
			err = meanwhile()
		}
		c.interrupted.Store(0)
		return errors.Join(err, syscall.Kill(pid, syscall.SIGCONT))
	}
	return cmp.Or(meanwhile(), lab.Retry(ctx, func(context.Context) error {
		if syscall.Kill(pid, 0) == nil {
			return fmt.Errorf("process %d has not exited", pid)
		}
		return c.launch(node, c.log)
	}))
}

// awaitStopped waits for SIGSTOP to take effect, because a node serves requests until one of its threads handles the
// signal. It reads /proc, since the nodes of a Ringlog cluster are not children of this process.
func awaitStopped(ctx context.Context, pid int) error {
	for ctx.Err() == nil {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if err != nil || bytes.Contains(status, []byte("State:\tT")) {
			return err
		}
	}
	return ctx.Err()
}

func (c *cluster) withClient(use func(*kgo.Client) error, options ...kgo.Opt) error {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.target.Brokers...), kgo.Dialer(c.target.Dial.DialContext))...)
	if err != nil {
		return err
	}
	defer client.Close()
	return use(client)
}

// retry gives each attempt a new client, which has no cached metadata.
func (c *cluster) retry(ctx context.Context, try func(context.Context, *kadm.Client) error) error {
	return lab.Retry(ctx, func(ctx context.Context) error {
		return c.withClient(func(client *kgo.Client) error { return try(ctx, kadm.NewClient(client)) }, kgo.RequestRetries(0))
	})
}

// awaitEnds waits until every partition of a topic is served.
func (c *cluster) awaitEnds(ctx context.Context, topic string) error {
	return c.retry(ctx, func(ctx context.Context, admin *kadm.Client) error {
		ends, err := admin.ListEndOffsets(ctx, topic)
		return cmp.Or(err, ends.Error())
	})
}

// awaitReady returns when a topic can be replicated to every node.
func (c *cluster) awaitReady(ctx context.Context) error {
	probe, err := lab.Load("ping", fmt.Sprint("replicas=", c.nodes))
	if err != nil {
		return err
	}
	return lab.Retry(ctx, func(ctx context.Context) error {
		return lab.WithTopic(ctx, probe, c.target, func(lab.Job) error { return nil })
	})
}

func (c *cluster) stop() {
	c.terminate(nil)
	c.processes.Wait()
	c.log.Close()
	for _, dir := range append(c.volumeDirs, c.dir) {
		os.RemoveAll(dir)
	}
}

// output runs a command to completion.
func output(command *exec.Cmd) (string, error) {
	text, err := command.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", command.Args[0], err, text)
	}
	return string(bytes.TrimSpace(text)), nil
}
