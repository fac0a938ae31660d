package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// launchDev runs `cluster dev --json` and returns its nodes and a function that interrupts it.
func launchDev(t *testing.T, flags ...string) (devcluster.Cluster, func()) {
	command := exec.CommandContext(t.Context(), ringlogtest.Binary(t), append([]string{"cluster", "dev", "--json", "--memory", "768MiB", "-s", "ringlog.journal.bytes=4MiB"}, flags...)...)
	command.Env = append(os.Environ(), "KAFKA_BROKER_ID=1") // must not reach the nodes
	command.Stderr = t.Output()
	output, err := command.StdoutPipe()
	if err == nil {
		err = command.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = command.Wait() })
	var cluster devcluster.Cluster
	line, _ := bufio.NewReader(output).ReadBytes('\n')
	if err := json.Unmarshal(line, &cluster); err != nil || len(cluster.Nodes) != 3 {
		t.Fatalf("first line %q: %v", line, err)
	}
	return cluster, func() {
		_ = command.Process.Signal(os.Interrupt)
		if err := command.Wait(); err != nil {
			t.Fatal(err)
		}
	}
}

// awaitOutput repeats a command line until it exits with the code and prints the text.
func awaitOutput(t *testing.T, line, input string, code exitCode, text string) {
	t.Helper()
	err := devcluster.Await(t.Context(), line, func(context.Context) error {
		if output, got := runLine(t, line, input); got != code || !strings.Contains(output, text) {
			return fmt.Errorf("exit code %d, want %d and %q:\n%s", got, code, text, output)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// runLine returns all that a command prints. Commands that start nodes need the binary, and the others run in this process.
func runLine(t *testing.T, line, input string) (string, exitCode) {
	if !strings.HasPrefix(line, "cluster dev ") && !strings.HasPrefix(line, "drill ") {
		output, complaint, code := script{}.execute(t, strings.NewReader(input), strings.Fields(line)...)
		return output + complaint, code
	}
	command := exec.CommandContext(t.Context(), ringlogtest.Binary(t), strings.Fields(line)...)
	command.Stdin = strings.NewReader(input)
	output, _ := command.CombinedOutput()
	return string(output), exitCode(command.ProcessState.ExitCode())
}

func TestDevClusterSurvivesAKillAndResumes(t *testing.T) {
	t.Parallel()
	dir := ringlogtest.KeptOnFailure(t)
	cluster, interrupt := launchDev(t, "--data-dir", dir, "--base-port", fmt.Sprint(ringlogtest.ClusterPorts(t)), "-s", "broker.rack=zone-{id}")
	brokers := " --brokers " + strings.Join(cluster.Brokers(), ",")
	awaitOutput(t, "topic create orders -p 3 --if-not-exists"+brokers, "", exitOK, "orders")
	awaitOutput(t, "topic create single -p 3 --replication-factor 1 --if-not-exists"+brokers, "", exitOK, "single")
	awaitOutput(t, "produce orders"+brokers, "first\n", exitOK, "")
	awaitOutput(t, "cluster status"+brokers, "", exitOK, "zone-3")
	awaitOutput(t, "topic list -b PLAINTEXT://"+cluster.Brokers()[0], "", exitOK, "orders")
	if member := (&application{timeout: devcluster.Timeout}).examineMember(t.Context(), 3, cluster.Brokers()[2]); member.AnsweredAs != 3 {
		t.Errorf("doctor does not recognize broker 3: %+v", member)
	}
	awaitOutput(t, "cluster dev --data-dir "+dir, "", exitFailed, "address already in use")

	node := cluster.Nodes[0]
	if err := syscall.Kill(node.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	awaitOutput(t, "cluster status"+brokers, "", exitFailed, "broker 1 is fenced; 1 of 6 partitions offline; 3 of 6 partitions under-replicated")
	awaitOutput(t, "topic describe single --json"+brokers, "", exitOK, `"leader": -1`)
	defer node.Kill()
	if err := node.Start(t.Context()); err != nil { // runs the printed argv
		t.Fatal(err)
	}
	awaitOutput(t, "cluster status --json"+brokers, "", exitOK, `"healthy": true`)
	node.Kill()
	interrupt()

	awaitOutput(t, "cluster dev --nodes 2 --data-dir "+dir, "", exitUsage, "--nodes 3")
	_, interrupt = launchDev(t, "--data-dir", dir)
	awaitOutput(t, "consume orders --until end"+brokers, "", exitOK, "first")
	interrupt()
}

func TestLocalClusterUsageErrors(t *testing.T) {
	dir := t.TempDir()
	dev := fmt.Sprintf("cluster dev --data-dir %s --base-port %d ", dir, ringlogtest.ClusterPorts(t))
	for line, text := range map[string]string{
		dev + "--nodes 0": "--nodes must be", dev + "--base-port 65500": "--base-port must be", dev + "--memory 100MiB": "192MiB",
		dev + "--set num.partitions": "name=value", dev + "--set node.id=7": "cannot set",
		"drill flood": "kill-leader", "drill pause --acks 2": "--acks must be", "drill pause -p 0": "--partitions must be",
	} {
		awaitOutput(t, line, "", exitUsage, text)
	}
	if entries, _ := os.ReadDir(dir); len(entries) > 0 {
		t.Errorf("rejected commands created %v", entries)
	}
}

func TestDrillCommand(t *testing.T) {
	t.Parallel()
	command := exec.CommandContext(t.Context(), ringlogtest.Binary(t), "drill", "kill-controller", "--json", "--base-port", fmt.Sprint(ringlogtest.ClusterPorts(t)),
		"--partitions", testenv.Volume("3", "6"), "--set", "ringlog.journal.bytes=4MiB")
	temporary := ringlogtest.KeptOnFailure(t)
	command.Dir = temporary // used without a temporary directory, as in the container image
	command.Env, command.Stderr = append(os.Environ(), "TMPDIR="+filepath.Join(temporary, "absent"), "KAFKA_NUM_PARTITIONS=ignored"), t.Output()
	output, err := command.Output()
	var report drillReport
	if err != nil || json.Unmarshal(output, &report) != nil || report.Acknowledged == 0 || report.Lost+report.Duplicated > 0 || report.UnavailableSeconds <= 0 {
		t.Errorf("%v\n%s", err, output)
	}
	if entries, _ := os.ReadDir(temporary); len(entries) > 0 {
		t.Errorf("the drill left %v behind", entries)
	}
}

func TestDrillUsesTheGivenPorts(t *testing.T) {
	base, dir := ringlogtest.ClusterPorts(t), t.TempDir()
	for _, port := range []int{base, base + 80} { // of a broker, and of the proxy in front of it
		taken, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			t.Fatal(err)
		}
		output, err := exec.CommandContext(t.Context(), ringlogtest.Binary(t), "drill", "partition", "--base-port", fmt.Sprint(base), "--data-dir", dir).CombinedOutput()
		if taken.Close(); err == nil || !strings.Contains(string(output), fmt.Sprint(port, ": bind")) {
			t.Errorf("with port %d taken: %v\n%s", port, err, output)
		}
	}
}
