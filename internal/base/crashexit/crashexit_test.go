//go:build unix

package crashexit

import (
	"os"
	"os/exec"
	"runtime/debug"
	"strings"
	"sync"
	"syscall"
	"testing"
)

func recurse(depth int) int {
	if depth == 0 {
		return 0
	}
	return recurse(depth-1) + 1
}

// crashes are named by what the runtime prints.
var crashes = map[string]func(){
	"panic: deliberate":        func() { panic("deliberate") },
	"nil pointer dereference":  func() { *(*int)(nil) = 0 },
	"unlock of unlocked mutex": func() { new(sync.Mutex).Unlock() },
	"stack overflow":           func() { debug.SetMaxStack(1 << 20); os.Exit(recurse(1 << 30)) },
}

func TestCrashOnAnyGoroutineAborts(t *testing.T) {
	if name := os.Getenv("CRASH"); name != "" {
		var limit syscall.Rlimit
		_ = syscall.Getrlimit(syscall.RLIMIT_CORE, &limit)
		limit.Cur = limit.Max // as under systemd
		_ = syscall.Setrlimit(syscall.RLIMIT_CORE, &limit)
		Abort()
		go crashes[name]()
		select {}
	}
	for name := range crashes {
		child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env, child.Dir = append(os.Environ(), "CRASH="+name, "GOTRACEBACK="), t.TempDir()
		output, err := child.CombinedOutput()
		if child.ProcessState == nil {
			t.Fatal(err)
		}
		if status := child.ProcessState.Sys().(syscall.WaitStatus); status.Signal() != syscall.SIGABRT || !strings.Contains(string(output), name) {
			t.Errorf("%s: %v, want SIGABRT:\n%.500s", name, err, output)
		}
		if files, _ := os.ReadDir(child.Dir); len(files) > 0 {
			t.Errorf("%s left %s", name, files[0].Name())
		}
	}
}
