package main

// If the worker is killed, its job goes to another worker, so the command must end too. A killed process can signal
// nobody, and Linux's signal for a parent's death reaches only the shell, not what the shell has started. A small shell
// therefore guards each job. It reads from a pipe, and kills the command's process group when that pipe closes.

import (
	"fmt"
	"io"
	"os/exec"
	"syscall"
)

// guardScript reads the process group, and then waits for the end of its input.
const guardScript = `trap '' HUP INT TERM; read -r group && { read -r nothing; kill -s KILL -- "-$group"; }`

// jobGuard is the process that runs guardScript.
type jobGuard struct {
	process *exec.Cmd
	input   io.WriteCloser
}

func startJobGuard() (*jobGuard, error) {
	process := exec.Command(execShell, "-c", guardScript)
	process.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // it outlives a signal to the worker's group
	input, err := process.StdinPipe()
	if err != nil {
		return nil, err
	}
	return &jobGuard{process, input}, process.Start()
}

func (g *jobGuard) protect(processGroup int) {
	_, _ = fmt.Fprintln(g.input, processGroup) // fails only if somebody has killed the guard
}

// dismiss ends the guard, and leaves the command's process group alone.
func (g *jobGuard) dismiss() {
	_ = g.process.Process.Kill()
	_ = g.process.Wait() // closes the pipe
}
