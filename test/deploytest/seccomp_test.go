package deploytest

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"ringlog/test/kit/podman"
)

var (
	profile     = root + "/tools/packaging/seccomp.json"
	withProfile = "--security-opt=seccomp=" + profile
)

// modes have the flags that select each seccomp profile.
var modes = []struct {
	name  string
	flags []string
	fast  bool // io_uring and zero-copy sends
}{{"default", nil, false}, {"shipped", []string{withProfile}, true}}

// allowedCalls lists the calls that a profile allows with at least some arguments. With conditional, it includes those
// that need a capability or an architecture other than amd64.
func allowedCalls(t *testing.T, path string, conditional bool) (names []string) {
	var parsed struct {
		DefaultAction string
		Syscalls      []struct {
			Names    []string
			Action   string
			Includes struct{ Caps, Arches []string }
		}
	}
	text, err := os.ReadFile(path)
	must(t, err)
	must(t, json.Unmarshal(text, &parsed))
	expect(t, "default action of "+path, parsed.DefaultAction, "SCMP_ACT_ERRNO")
	for _, rule := range parsed.Syscalls {
		arches := rule.Includes.Arches
		applies := len(rule.Includes.Caps) == 0 && (len(arches) == 0 || slices.Contains(arches, "amd64"))
		if rule.Action != "SCMP_ACT_ERRNO" && (applies || conditional) {
			names = append(names, rule.Names...)
		}
	}
	return names
}

func TestProfileAddsOnlyRequiredCalls(t *testing.T) {
	podman.Use(t)
	engine := allowedCalls(t, podman.Run(t, "info", "--format={{.Host.Security.SECCOMPProfilePath}}"), false)
	added := slices.DeleteFunc(allowedCalls(t, profile, true), func(name string) bool { return slices.Contains(engine, name) })
	expect(t, "added calls", strings.Join(added, " "), "io_uring_enter io_uring_register io_uring_setup vmsplice")
}

// A denied call kills the broker here, so that no fallback hides it.
func TestProfileDeniesNothingInUse(t *testing.T) {
	useRelease(t)
	strict := t.TempDir() + "/strict.json"
	shell(t, `sed 's/SCMP_ACT_ERRNO/SCMP_ACT_KILL_PROCESS/; /defaultErrnoRet/d' "$1" >"$2"`, profile, strict)
	startBroker(t, releaseImage, "--security-opt=seccomp="+strict)
	startWorkload(t, address).verify(t)
	diagnose(t, "broker")
	ringlog(t, address, "topic delete orders --yes")
	stopCleanly(t, "broker")
}

// diagnose runs doctor in a container and returns the level of each check. An error fails the test.
func diagnose(t *testing.T, container string) map[string]string {
	var report struct {
		Findings []struct{ Check, Level, Seen string }
	}
	output, err := podman.Try("exec", container, "ringlog", "doctor", "--config=/etc/ringlog/ringlog.toml", "--json")
	if json.Unmarshal([]byte(output), &report) != nil { // warnings also set the exit code
		t.Fatalf("doctor: %q, %v", output, err)
	}
	levels := map[string]string{}
	for _, finding := range report.Findings {
		levels[finding.Check] = finding.Level
		if finding.Level == "error" {
			t.Errorf("doctor in %s: %+v", container, finding)
		}
	}
	return levels
}

func TestDoctorReportsSeccompMode(t *testing.T) {
	for _, mode := range modes {
		t.Run(mode.name, func(t *testing.T) {
			useRelease(t)
			startBroker(t, releaseImage, mode.flags...)
			rings := shell(t, `find "/proc/$1/fd" -ignore_readdir_race -lname '*io_uring*'`, inspect(t, "broker", ".State.Pid"))
			expect(t, "the broker has a ring", rings != "", mode.fast)
			expect(t, "zero-copy sends", strings.Contains(shell(t, "podman logs broker"), "zero-copy sends are on"), mode.fast)
			levels, want := diagnose(t, "broker"), map[bool]string{true: "ok", false: "warning"}[mode.fast]
			expect(t, "io", levels["io"], want)
			expect(t, "zero-copy", levels["zero-copy"], want)
		})
	}
}
