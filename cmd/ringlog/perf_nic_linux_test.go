package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/perf/niclab"
	"ringlog/test/kit/ringlogtest"
)

// nicCommand uses the binary, because the lab replaces its process.
func nicCommand(t *testing.T, dir, arguments string) *exec.Cmd {
	return exec.CommandContext(t.Context(), ringlogtest.Binary(t), append(strings.Fields("perf nic "+arguments), "--data-dir", dir)...)
}

func TestPerfNICRejectsBadInput(t *testing.T) {
	t.Parallel()
	for _, arguments := range []string{"--nic fast", "--nic 1Tbps", "--rounds 0", "--replication-factor 99", "--groups -1", "no-such-workload",
		"--disk-iops 1", "--disk-iops 100 --file-system zfs", "--file-system xfs"} {
		command := nicCommand(t, t.TempDir()+"/missing", arguments)
		if output, _ := command.CombinedOutput(); command.ProcessState.ExitCode() != int(exitUsage) {
			t.Errorf("%s: %s: %s", arguments, command.ProcessState, output)
		}
	}
	command := nicCommand(t, t.TempDir()+"/missing", "")
	command.Env = []string{"PATH=" + t.TempDir()}
	if output, err := command.CombinedOutput(); err == nil || !regexp.MustCompile("install iproute2|needs root").Match(output) {
		t.Errorf("without tools: %v: %s", err, output)
	}
}

// labResources returns the broker and loop device of a running lab, and the paths of its processes and cgroup.
func labResources(t *testing.T, lab int) (broker int, loop string, paths []string) {
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, process := range processes {
		if status, _ := os.ReadFile(process + "/status"); !bytes.Contains(status, fmt.Appendf(nil, "\nPPid:\t%d\n", lab)) {
			continue
		}
		paths = append(paths, process)
		cgroups, _ := os.ReadFile(process + "/cgroup")
		if match := regexp.MustCompile(`:(\w*):/ringlog-(loop\d+)`).FindStringSubmatch(string(cgroups)); match != nil {
			_, _ = fmt.Sscanf(process, "/proc/%d", &broker)
			loop, paths = match[2], append(paths, filepath.Join("/sys/fs/cgroup", match[1], "ringlog-"+match[2]))
		}
	}
	if broker == 0 {
		t.Fatal("no broker is in a volume's cgroup")
	}
	return broker, loop, paths
}

func TestPerfNICLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(lab, broker int) error{
		"interrupt":    func(lab, _ int) error { return syscall.Kill(-lab, syscall.SIGINT) },
		"broker crash": func(_, broker int) error { return syscall.Kill(broker, syscall.SIGKILL) },
	} {
		t.Run(name, func(t *testing.T) { checkLabCleanup(t, stop) })
	}
}

func checkLabCleanup(t *testing.T, stop func(lab, broker int) error) {
	dir := t.TempDir()
	command := nicCommand(t, dir, "latency --json --nic 1Gbps --rate 100 --groups 0 --rounds 100 --duration 200ms --disk-throughput 50MB/s --disk-bytes 1GiB")
	var output bytes.Buffer
	command.Stdout, command.SysProcAttr = &output, &syscall.SysProcAttr{Setpgid: true}
	progress, err := command.StderrPipe()
	if err == nil {
		err = command.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	var (
		broker    int
		loop, log string
		paths     []string
	)
	for lines := bufio.NewScanner(progress); lines.Scan(); {
		if log += lines.Text() + "\n"; broker != 0 || !strings.Contains(lines.Text(), "reached") {
			continue
		}
		broker, loop, paths = labResources(t, command.Process.Pid)
		if mounts, _ := os.ReadFile("/proc/self/mounts"); bytes.Contains(mounts, []byte(dir)) {
			t.Error("the volume is mounted outside the lab")
		}
		if err := stop(command.Process.Pid, broker); err != nil {
			t.Fatal(err)
		}
	}
	if command.Wait() == nil {
		t.Error("an incomplete experiment succeeded")
	}
	if broker == 0 && regexp.MustCompile("the lab needs|cannot make a limited volume|lower --disk-bytes").MatchString(log) {
		const needsPrivileges = "the lab needs namespaces, loop devices and an I/O cgroup; this test runs as root on Linux:"
		t.Skip(needsPrivileges, log)
	}
	var report niclab.Report
	if err := json.Unmarshal(output.Bytes(), &report); err != nil || len(report.Rows) != 1 || report.Error == "" {
		t.Fatalf("%v: %s%s", err, log, &output)
	}
	files, _ := filepath.Glob(dir + "/*")
	for _, path := range append(paths, files...) {
		if _, err := os.Stat(path); err == nil {
			t.Errorf("%s is left behind: %s", path, log)
		}
	}
	if err := devcluster.Await(t.Context(), "the loop device to detach", func(context.Context) error {
		if image, _ := os.ReadFile("/sys/block/" + loop + "/loop/backing_file"); bytes.Contains(image, []byte("ringlog-volume")) {
			return fmt.Errorf("%s has the image %s", loop, image)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}
}
