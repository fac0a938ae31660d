package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"ringlog/internal/bench/lab"
	"ringlog/internal/drill/devcluster"
	"ringlog/perf"
)

const portsPerCluster = devcluster.Ports

// cluster is the running processes of one server.
type cluster struct {
	options *options
	nodes   int
	port    int
	dir     string
	log     *os.File
	// volumeDirs hold the data if the nodes are on limited volumes.
	volumeDirs []string

	target  lab.Target
	version string
	// rising is set if warming ended before the throughput was flat.
	rising bool
	warmed time.Duration
	// warmedWith has the loads that the server was warmed with.
	warmedWith []string
	// command starts a single Ringlog broker.
	command []string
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

// spawn starts a server in its own process group, so that it outlives Ctrl-C until the run has cleaned up.
func (c *cluster) spawn(stdout io.Writer, program string, arguments ...string) error {
	command := gently(c.alive, program, arguments...)
	command.Stdout, command.Stderr = stdout, c.log
	if err := command.Start(); err != nil {
		return err
	}
	c.target.PIDs = append(c.target.PIDs, command.Process.Pid)
	c.processes.Go(func() { c.terminate(fmt.Errorf("%s exited: %v", filepath.Base(program), command.Wait())) })
	return nil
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
