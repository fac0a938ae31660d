package main

import (
	"context"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/internal/base/readysocket"
)

func expectInImage(t *testing.T, root string, code exitCode, text string, arguments ...string) {
	t.Helper()
	var output strings.Builder
	variable := func(name string) string { return map[string]string{readysocket.RootVariable: root}[name] }
	if got := run(t.Context(), environment{output: &output, errorOutput: &output, variable: variable}, arguments); got != code || !strings.Contains(output.String(), text) {
		t.Errorf("%q: exit code %d, want %d with %q:\n%s", arguments, got, code, text, &output)
	}
}

const needsLinux = "the health check uses abstract sockets, which only Linux has; the test runs there"

func TestReadyFollowsTheNode(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip(needsLinux)
	}
	root := t.TempDir()
	expectInImage(t, root, exitFailed, "no node responds", "ready")
	var ready atomic.Bool
	stop, err := readysocket.Listen(root, func() readysocket.Status { return readysocket.Status{Ready: ready.Load(), Sentence: "state"} })
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	expectInImage(t, root, exitFailed, "not ready: state", "ready")
	ready.Store(true)
	expectInImage(t, root, exitOK, "state", "ready")
	expectInImage(t, "", exitFailed, "/readyz", "ready")
}

func TestStopWaitReportsTheVerdictOfTheNode(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip(needsLinux)
	}
	root := t.TempDir()
	expectInImage(t, root, exitFailed, "no node responds", "ready", "--stop-wait=0s")
	stop, err := readysocket.ListenForStop(root, func(_ context.Context, wait time.Duration) readysocket.StopResult {
		return readysocket.StopResult{Safe: wait > 0, Sentence: "after " + wait.String()}
	})
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	expectInImage(t, root, exitOK, "after 2m0s", "ready", "--stop-wait=120s")
	expectInImage(t, root, exitFailed, "after 0s", "ready", "--stop-wait=0s")
	expectInImage(t, root, exitUsage, "negative", "ready", "--stop-wait=-1s")
}

func TestKafkaScriptAsCommandIsExplained(t *testing.T) {
	expectInImage(t, "/", exitUsage, "remove command:", "bash", "-c", "/etc/confluent/docker/run")
	expectInImage(t, "/", exitUsage, "remove command:", "/etc/kafka/docker/run")
	expectInImage(t, "/", exitOK, "ringlog", "version")
}
