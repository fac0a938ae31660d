package devcluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// Node is one broker or dedicated controller. Its methods must not be called concurrently.
type Node struct {
	ID             int32    `json:"id"`
	PID            int      `json:"pid"`
	Kafka          string   `json:"kafka"`
	Admin          string   `json:"admin"`
	Native         string   `json:"native"`
	Peer           string   `json:"peer"`
	PeerAdvertised string   `json:"-"`
	DataDir        string   `json:"data_dir"`
	Log            string   `json:"log"`
	Argv           []string `json:"argv"`
	Env            []string `json:"-"`

	onExit  func(*Node, error)
	process *process
}

type process struct {
	*exec.Cmd
	exited   context.Context
	expected atomic.Bool
}

// Running reports whether the process exists, paused or not.
func (n *Node) Running() bool { return n.process != nil && n.process.exited.Err() == nil }

// Launch starts the process, unless it is running, and returns at once.
func (n *Node) Launch() error {
	if n.Running() {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(n.Log), 0o755); err != nil {
		return err
	}
	log, err := os.OpenFile(n.Log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	p := &process{Cmd: exec.Command(n.Argv[0], n.Argv[1:]...)}
	p.Stdout, p.Stderr, p.Env, p.SysProcAttr = log, log, n.Env, processAttributes()
	started, waited := make(chan error), make(chan struct{})
	go func() {
		runtime.LockOSThread() // on Linux, the node is killed when the thread that started it exits
		defer runtime.UnlockOSThread()
		err := p.Start()
		if started <- err; err == nil {
			_ = p.Wait() // ProcessState has the outcome
			close(waited)
		}
	}()
	if err := <-started; err != nil {
		return fmt.Errorf("starting node %d: %w", n.ID, err)
	}
	exited, exit := context.WithCancelCause(context.Background())
	p.exited, n.process, n.PID = exited, p, p.Process.Pid
	go func() {
		<-waited
		err := fmt.Errorf("node %d exited (%s)", n.ID, p.ProcessState)
		if p.ProcessState.ExitCode() > 0 {
			err = fmt.Errorf("%w; %s ends with:\n%s", err, n.Log, n.LogTail(4))
		}
		if !p.expected.Load() && n.onExit != nil {
			n.onExit(n, err)
		}
		exit(err)
	}()
	return nil
}

// Start launches the node and waits until it is ready, which needs a quorum.
func (n *Node) Start(ctx context.Context) error {
	if err := n.Launch(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	exited := n.process.exited
	defer context.AfterFunc(exited, func() { cancel(context.Cause(exited)) })()
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	return Await(ctx, fmt.Sprintf("node %d to be ready (log: %s)", n.ID, n.Log), func(context.Context) error {
		response, err := client.Get("http://" + n.Admin + "/readyz")
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return errors.New(response.Status)
		}
		return nil
	})
}

// Pause freezes the process with SIGSTOP.
func (n *Node) Pause() { n.signal(syscall.SIGSTOP) }

// Resume undoes Pause.
func (n *Node) Resume() { n.signal(syscall.SIGCONT) }

func (n *Node) signal(signal syscall.Signal) {
	if n.Running() {
		_ = n.process.Process.Signal(signal) // fails only if it has just exited
	}
}

// Kill sends SIGKILL and waits for the exit.
func (n *Node) Kill() {
	if n.Running() {
		n.process.expected.Store(true)
		n.signal(syscall.SIGKILL)
		<-n.process.exited.Done()
	}
}

// Stop sends SIGTERM and waits. A node that hangs is ended with a stack dump in its log.
func (n *Node) Stop() error {
	if !n.Running() {
		return nil
	}
	p := n.process
	p.expected.Store(true)
	n.signal(syscall.SIGTERM)
	n.Resume()
	defer time.AfterFunc(Timeout, func() { _ = p.Process.Signal(syscall.SIGQUIT) }).Stop()
	<-p.exited.Done()
	if p.ProcessState.Success() {
		return nil
	}
	return context.Cause(p.exited)
}

// LogTail returns the last lines of the node's log.
func (n *Node) LogTail(count int) string {
	text, err := os.ReadFile(n.Log)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return strings.Join(lines[max(0, len(lines)-count):], "\n")
}
