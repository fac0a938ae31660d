package kerberos

import (
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

// A file size limit stands in for a full disk. It applies to a whole process, so a child records the loss.
func TestLossOnFullDisk(t *testing.T) {
	const variable = "KERBEROS_TEST_REPLAY_PATH"
	var c ReplayCache
	if path := os.Getenv(variable); path != "" {
		var limit syscall.Rlimit
		check(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &limit))
		defer func() { check(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &limit)) }()
		check(t, os.WriteFile(path+"2"+StateSuffix, []byte("version 1"), 0o600))
		check(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Max: limit.Max}))
		c.OpenOnDemand(path, time.Now())
		check(t, c.MarkLost())
		if c.OpenOnDemand(path+"2", time.Now()); c.MarkLost() == nil {
			t.Error("a file that keeps its old text counts as a record of the loss")
		}
		return
	}
	path := t.TempDir() + "/replay"
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), variable+"="+path)
	if output, err := child.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	if c.OpenOnDemand(path, time.Now()); !c.History(time.Now()).Waiting {
		t.Error("the next startup does not know of the loss")
	}
}
