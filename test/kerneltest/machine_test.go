package kerneltest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

const (
	moduleRoot = "../.."
	diskBytes  = 8 << 30 // the image is sparse
)

// buildInitrd returns the path of the guest's root file system: the installed files, followed by a second archive with
// the tests. The kernel unpacks both.
func (g guest) buildInitrd(t *testing.T, installed string, suites []suite) string {
	root := t.TempDir()
	tests := filepath.Join(root, "tests") + "/"
	compileTests := []string{"test", "-c", "-vet=off", "-o", tests}
	var script strings.Builder
	for _, s := range suites {
		compileTests = append(compileTests, "./"+s.path)
		fmt.Fprintf(&script, "suite %s %s\n", s.path, s.command())
	}
	g.run(t, "go", compileTests...)
	if strings.Contains(script.String(), "/tests/ringlog") {
		g.run(t, "go", "build", "-o", tests, "./cmd/ringlog")
	}
	g.run(t, "install", "-m", "755", "test/kerneltest/testdata/init.sh", filepath.Join(root, "init"))
	if err := os.WriteFile(filepath.Join(root, "suites.sh"), []byte(script.String()), 0o644); err != nil {
		t.Fatal(err)
	}

	initrd := filepath.Join(t.TempDir(), "initrd")
	const pack = `cp "$1" "$3" && cd "$2" && find . -mindepth 1 | cpio --create --format=newc --owner=0:0 --quiet >>"$3"`
	g.run(t, "sh", "-c", pack, "sh", filepath.Join(installed, "root.cpio"), root, initrd)
	return initrd
}

// command returns the shell command that runs the suite in the guest.
func (s suite) command() string {
	command := fmt.Sprintf("/tests/%s.test -test.v -test.timeout=%s %s", path.Base(s.path), *limitFlag/2, s.flags)
	if s.soak {
		return "env RINGLOG_SOAK=1 " + command
	}
	return command
}

// run runs a command on the host, in the module's root. A go command builds static executables for the guest.
func (g guest) run(t *testing.T, name string, arguments ...string) {
	t.Helper()
	command := exec.CommandContext(t.Context(), name, arguments...)
	command.Dir = moduleRoot
	command.Env = append(os.Environ(), "GOOS=linux", "GOARCH="+g.arch, "CGO_ENABLED=0")
	if output, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", command, err, output)
	}
}

// boot runs the guest on an empty disk until it powers off, panics or reaches the time limit.
func (g guest) boot(t *testing.T, kernel, initrd, logPath string) error {
	disk := filepath.Join(t.TempDir(), "disk")
	g.run(t, "truncate", "--size", fmt.Sprint(diskBytes), disk)
	log, err := os.Create(logPath)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()

	// An oops becomes a panic, a panic becomes a reboot, and a reboot ends QEMU. Lesser messages of the kernel would
	// interrupt the tests' lines.
	kernelFlags := fmt.Sprintf("console=%s loglevel=1 oops=panic panic=-1 mitigations=off FILE_SYSTEM=%s", g.console, g.fileSystem)
	flags := []string{
		"-accel", "tcg", "-smp", "2", "-m", "2G", "-no-reboot",
		"-nodefaults", "-nic", "none", "-display", "none", "-serial", "stdio",
		"-kernel", kernel, "-initrd", initrd, "-append", kernelFlags,
		"-drive", "id=disk,if=none,format=raw,cache=unsafe,file=" + disk,
		"-device", fmt.Sprintf("nvme,drive=disk,serial=test,logical_block_size=%d,physical_block_size=%[1]d", g.sectorBytes),
	}
	ctx, cancel := context.WithTimeout(t.Context(), *limitFlag)
	defer cancel()
	qemu := exec.CommandContext(ctx, "qemu-system-"+g.processor, append(flags, g.machine...)...)
	qemu.Stdout, qemu.Stderr = log, log
	err = qemu.Run()
	if ctx.Err() != nil {
		return fmt.Errorf("the guest did not finish within %s; raise -limit on a busy machine", *limitFlag)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", qemu.Path, err)
	}
	return nil
}
