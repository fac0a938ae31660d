package main

import (
	"encoding/json"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/admin/doctor"
	"ringlog/internal/base/readysocket"
	"ringlog/test/kit/ringlogtest"
)

// inImage makes the brokers that the test starts, and the returned script, run as in one container.
func inImage(t *testing.T) script {
	root := t.TempDir()
	t.Setenv(readysocket.RootVariable, root)
	return script{variables: map[string]string{readysocket.RootVariable: root}}
}

func (s script) doctor(t *testing.T, arguments ...string) (report doctorReport, printed string) {
	t.Helper()
	output, complaint, _ := s.execute(t, strings.NewReader(""), append([]string{"doctor", "--json"}, arguments...)...)
	if err := json.Unmarshal([]byte(output), &report); err != nil {
		t.Fatalf("%v\n%s%s", err, output, complaint)
	}
	return report, output + complaint
}

func expectPassed(t *testing.T, report doctorReport, check, words string) {
	t.Helper()
	if f := finding(t, report, check); f.Level != doctor.OK || !strings.Contains(f.Seen, words) {
		t.Errorf("want %q: %+v", words, f)
	}
}

func TestCommandsInAContainerFindItsNode(t *testing.T) {
	const password = "only-in-the-arguments"
	container, first, second := inImage(t), filepath.Join(t.TempDir(), "first"), filepath.Join(t.TempDir(), "second")
	broker := ringlogtest.Start(t, ringlogtest.Options{DataDirectory: first + "," + second, Flags: []string{"--json",
		"--set", "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT", "--set", "sasl.enabled.mechanisms=SCRAM-SHA-512", "--bootstrap-user", "admin:" + password}})

	report, printed := container.doctor(t)
	requireAll(t, report.Settings, "the node that runs in this container")
	expectPassed(t, report, "listener", broker.Address)
	expectPassed(t, report, "data-dir", first)
	expectPassed(t, report, "health", "serving")
	expectPassed(t, report, "broker", "pass --command-config")
	if len(report.Facts.Disks) != 2 || strings.Contains(printed, password) {
		t.Errorf("want two disks and no password:\n%s", printed)
	}
	report, _ = container.doctor(t, "-X", "sasl.mechanism=SCRAM-SHA-512", "-X", "user=admin", "-X", "pass="+password)
	expectPassed(t, report, "broker", "1 broker(s)")

	other := t.TempDir()
	report, _ = container.doctor(t, "--data-dir", other, "--kafka-addr", "127.0.0.1:0", "--admin-addr", "off")
	requireAll(t, report.Settings, "the flags")
	expectPassed(t, report, "data-dir", other+" is empty")

	output, complaint, _ := container.execute(t, nil, "dump", "--live")
	requireAll(t, output+complaint, first, second)
	output, complaint, _ = container.execute(t, nil, "dump", "--data-dir", other)
	requireAll(t, output+complaint, "there is no data directory at "+other)

	_, complaint, _ = container.execute(t, nil, "perf", "device", "--flush", "invalid") // stops before it writes
	requireAll(t, complaint, "warning: measuring in "+first)
	closed := httptest.NewServer(nil)
	closed.Close()
	_, complaint, _ = container.execute(t, nil, "topic", "list", "--brokers", closed.Listener.Addr().String(), "--timeout", "1s")
	requireAll(t, complaint, "the node in this container may be starting")

	// A pod for a stopped node has no arguments, and starts in the first volume.
	broker.Kill()
	t.Chdir(first)
	if output, complaint, code := container.execute(t, nil, "dump"); code != exitOK || !strings.Contains(output, second) {
		t.Errorf("exit code %d\n%s%s", code, output, complaint)
	}
}

func TestOnlyArgumentsOfServeAreSettings(t *testing.T) {
	for line, want := range map[string]bool{
		"serve --data-dir=/d": true, "--json serve --data-dir /d": true, "doctor --data-dir /d": false, "serve --data-dir /d --unknown": false, "": false,
	} {
		var flags serveFlags
		if got := flags.parse(strings.Fields(line)); got != want || got && flags.named["data-dir"].text != "/d" {
			t.Errorf("%q: got %t", line, got)
		}
	}
}

func TestNodeThatHangsIsStillFound(t *testing.T) {
	root, resume := t.TempDir(), make(chan struct{})
	stop, err := readysocket.Listen(root, func() readysocket.Status { <-resume; return readysocket.Status{} })
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	defer close(resume)
	if pid, err := readysocket.Process(t.Context(), root); pid != os.Getpid() {
		t.Errorf("got process %d, %v", pid, err)
	}
}
