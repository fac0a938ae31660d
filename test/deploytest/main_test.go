package deploytest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ringlog/test/kit/podman"
)

const (
	version      = "1.0.0+test"
	releaseImage = "ringlog:1.0.0_test"
	// address is on the loopback of the test's own network namespace.
	address = "127.0.0.1:9092"
	timeout = 2 * time.Minute
)

var (
	root, _ = filepath.Abs("../..")
	debian  = root + "/bin/deploy/debian.tar"
	dist    = root + "/bin/deploy/dist"
	// unpacked is the contents of the release archive.
	unpacked = dist + "/unpacked"
	built    bool
)

func TestMain(m *testing.M) {
	podman.Isolate()
	m.Run()
}

// useRelease runs `make dist` once, unpacks its archive and loads its image.
func useRelease(t *testing.T) {
	podman.Use(t)
	if built {
		return
	}
	must(t, os.RemoveAll(dist))
	shell(t, `DIST=$1 VERSION=$2 PLATFORMS=linux/$(go env GOARCH) NFPM=bin/deploy/nfpm make dist
		cd "$1"; sha256sum --check SHA256SUMS; mkdir "$3"; tar -xzf *.tar.gz --strip-components=1 -C "$3"`, dist, version, unpacked)
	podman.Run(t, "load", "--input", artifact(t, ".oci.tar"))
	built = true
}

func artifact(t *testing.T, suffix string) string {
	return shell(t, `ls "$1"/*"$2"`, dist, suffix)
}

// shell runs a script in the root of the checkout and returns its output.
func shell(t *testing.T, script string, args ...string) string {
	t.Helper()
	command := exec.Command("bash", append([]string{"-euo", "pipefail", "-c", script, "bash"}, args...)...)
	command.Dir = root
	output, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", script, args, err, output)
	}
	return strings.TrimSpace(string(output))
}

// ringlog runs a client command outside the containers.
func ringlog(t *testing.T, broker, command string) string {
	t.Helper()
	return shell(t, `timeout 5m "$1/ringlog" $2 --brokers "$3" --wait "$4" --timeout "$4"`, unpacked, command, broker, timeout.String())
}

// startBroker runs the container "broker" on the volume "data" and waits until it responds.
func startBroker(t *testing.T, image string, flags ...string) {
	t.Helper()
	args := append([]string{"run", "--detach", "--name=broker", "--publish=" + address + ":9092", "--volume=data:/var/lib/ringlog"}, flags...)
	podman.Run(t, append(args, image)...)
	ringlog(t, address, "topic list")
}

func inspect(t *testing.T, name, field string) string {
	t.Helper()
	return podman.Run(t, "inspect", "--format={{"+field+"}}", name)
}

func stopCleanly(t *testing.T, container string) {
	t.Helper()
	podman.Run(t, "stop", "--time=60", container)
	expect(t, "exit code of "+container, inspect(t, container, ".State.ExitCode"), "0")
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	tick := time.Tick(100 * time.Millisecond)
	for deadline := time.Now().Add(timeout); !done(); <-tick {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for", what)
		}
	}
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s:\n%v\nwant:\n%v", what, got, want)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
