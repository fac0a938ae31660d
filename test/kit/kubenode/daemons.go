package kubenode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

// timeout covers a rollout with the chart's defaults on a busy machine.
const timeout = 8 * time.Minute

// healthy ends when a daemon exits, with the end of its log as the cause.
var healthy, daemonExited = context.WithCancelCause(context.Background())

// startDaemon runs a program until the tests end. Its output goes to /var/log.
func startDaemon(program string, args ...string) {
	path := "/var/log/" + program + ".log"
	log, err := os.Create(path)
	if err != nil {
		daemonExited(err)
		return
	}
	go func() {
		defer log.Close()
		daemon := exec.Command(program, args...)
		daemon.Stdout, daemon.Stderr = log, log
		err := daemon.Run()
		output, _ := os.ReadFile(path)
		daemonExited(fmt.Errorf("%s exited: %v\n%s", program, err, lastLines(string(output))))
	}()
}

func lastLines(text string) string {
	const linesMax = 25
	lines := strings.SplitAfter(text, "\n")
	return strings.Join(lines[max(0, len(lines)-linesMax):], "")
}

// Await polls until check returns nil. It gives up with the last error after eight minutes, or if a program of the
// cluster has exited.
func Await(check func() error) error {
	ctx, cancel := context.WithTimeout(healthy, timeout)
	defer cancel()
	ticks := time.Tick(250 * time.Millisecond)
	for {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-ticks:
		case <-ctx.Done():
			return errors.Join(err, context.Cause(ctx))
		}
	}
}
