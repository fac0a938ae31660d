package readysocket

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

const needsPIDNamespace = "cannot create a PID namespace; runs as root"

// containerVariable has the root of the image in the process that stands for a container.
const containerVariable = "RINGLOG_TEST_STOP_CONTAINER"

// serveInContainer prints the outcome of a wait from inside, and then listens until its input ends.
func serveInContainer(t *testing.T, root string) {
	stop, err := ListenForStop(root, func(context.Context, time.Duration) StopResult { return StopResult{Safe: true} })
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	result, err := AwaitStop(t.Context(), root, 0)
	fmt.Println(result.Safe, err)
	_, _ = io.Copy(io.Discard, os.Stdin)
}

// The containers of a pod share a network, and with it the abstract sockets.
func TestStopSocketServesOnlyItsOwnPIDNamespace(t *testing.T) {
	if root := os.Getenv(containerVariable); root != "" {
		serveInContainer(t, root)
		return
	}
	root := t.TempDir()
	container := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	container.Env = append(os.Environ(), containerVariable+"="+root)
	container.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	input, err := container.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := container.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := container.Start(); err != nil {
		t.Skip(needsPIDNamespace)
	}
	defer func() {
		_ = input.Close()
		_ = container.Wait()
	}()
	if line, err := bufio.NewReader(output).ReadString('\n'); line != "true <nil>\n" {
		t.Fatalf("a caller in the container: %q, %v", line, err)
	}
	if result, err := AwaitStop(t.Context(), root, 0); err == nil {
		t.Errorf("a caller outside the container was served: %+v", result)
	}
}
