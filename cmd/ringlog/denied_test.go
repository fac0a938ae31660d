package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"ringlog/test/kit/ringlogtest"
)

// TestAnotherUserIsToldAsWhomToLookInside: a broker runs as a user of its own, and who administers it is another one, to whom a bare
// "permission denied" says nothing.
func TestAnotherUserIsToldAsWhomToLookInside(t *testing.T) {
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	broker.Stop()
	config := filepath.Join(t.TempDir(), "ringlog.toml")
	if err := os.WriteFile(config, []byte("num.partitions = 3\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, arguments := range [][]string{
		{"dump", "--data-dir", broker.DataDirectory},
		{"dump", "--verify", "--data-dir", broker.DataDirectory},
		{"dump", filepath.Join(broker.DataDirectory, "logs", "shard-0.checkpoint")},
		{"doctor", "--data-dir", broker.DataDirectory, "--kafka-addr", "127.0.0.1:0", "--admin-addr", "off"},
		{"doctor", "--config", config, "--admin-addr", "off"},
		{"serve", "--data-dir", broker.DataDirectory, "--kafka-addr", "127.0.0.1:0", "--admin-addr", "off"},
		{"serve", "--config", config},
	} {
		command := exec.CommandContext(t.Context(), ringlogtest.Binary(t), arguments...)
		command.Dir = "/"
		remedy := asStranger(t, command, broker.DataDirectory, config)
		output, err := command.CombinedOutput()
		if err == nil || !strings.Contains(string(output), "permission denied") || !strings.Contains(string(output), remedy) {
			t.Errorf("%s: %v; it does not say %q:\n%s", arguments, err, remedy, output)
		}
		if strings.Contains(string(output), "the disk cannot be opened") {
			t.Errorf("%s: whether there is a ring is judged by a directory that this user may not open:\n%s", arguments, output)
		}
	}
}

// asStranger makes a command run as a user who may not touch the given files, and returns what has to be said to that one. Only root
// can become another user; anybody else closes the files to himself.
func asStranger(t *testing.T, command *exec.Cmd, files ...string) (remedy string) {
	t.Helper()
	if os.Geteuid() == 0 {
		const nobody = 65534
		command.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		return "sudo -u root ringlog "
	}
	for _, file := range files {
		if err := os.Chmod(file, 0); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = os.Chmod(file, 0o700) }) // so that it can be removed
	}
	return "permission"
}
