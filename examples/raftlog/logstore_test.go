package raftlog

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"reflect"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"ringlog/engine/store"
)

// clusterVariable makes the test binary run a cluster in a directory until it is killed.
const clusterVariable = "RAFTLOG_TEST_CLUSTER"

func TestMain(m *testing.M) {
	if dir := os.Getenv(clusterVariable); dir != "" {
		runUntilKilled(dir, os.Args[1])
	}
	os.Exit(m.Run())
}

func entries(first, count uint64, size int) (list []*raft.Log) {
	for index := first; index < first+count; index++ {
		list = append(list, &raft.Log{Index: index, Term: 2, Type: raft.LogBarrier, Data: make([]byte, size), Extensions: []byte("x"), AppendedAt: time.Unix(5, 6)})
	}
	return list
}

func TestLogStore(t *testing.T) {
	t.Parallel()
	s := must(store.Open(t.Context(), t.TempDir(), quiet))
	defer s.Close()
	log := LogStore{must(s.CreateLog(t.Context(), "raft")), raft.NewInmemSnapshotStore()}
	expect := func(err, want error, first, last uint64) {
		t.Helper()
		if gotFirst, gotLast := must(log.FirstIndex()), must(log.LastIndex()); !errors.Is(err, want) || gotFirst != first || gotLast != last {
			t.Fatalf("got entries %d to %d and the error %v, want %d to %d and %v", gotFirst, gotLast, err, first, last, want)
		}
	}
	var got raft.Log
	expect(log.GetLog(1, &got), raft.ErrLogNotFound, 0, 0)
	large := entries(1, 64, 40_000)
	expect(log.StoreLogs(large), nil, 1, 64)
	if check(log.GetLog(64, &got)); !reflect.DeepEqual(&got, large[63]) {
		t.Errorf("entry 64 has changed: %.20v", got)
	}
	expect(log.StoreLogs(append(entries(65, 1, 1), entries(66, 1, 3<<20)...)), store.ErrTooLarge, 1, 64)
	expect(log.DeleteRange(60, 64), nil, 1, 59)
	expect(log.DeleteRange(0, 9), nil, 10, 59)
	expect(log.StoreLogs(entries(100, 1, 0)), store.ErrConflict, 10, 59)

	// A crash has kept Raft from emptying the log after this snapshot.
	check(must(log.Snapshots.Create(raft.SnapshotVersionMax, 99, 2, raft.Configuration{}, 0, nil)).Close())
	expect(log.StoreLogs(entries(100, 2, 0)), nil, 100, 101)
	expect(log.DeleteRange(100, 101), nil, 0, 0)
	expect(log.StoreLogs(entries(100, 1, 0)), nil, 100, 100)
}

func TestAbsentFieldsStayNil(t *testing.T) {
	got := *entries(9, 1, 1)[0] // Raft may reuse an entry
	for _, entry := range []raft.Log{{Data: []byte("command")}, {Extensions: []byte("chunk")}, {Type: raft.LogNoop}} {
		if check(decode(0, encode(&entry), &got)); !reflect.DeepEqual(got, entry) {
			t.Errorf("got %#v, want %#v", got, entry)
		}
	}
}

func TestThreeNodes(t *testing.T) {
	t.Parallel()
	c := startCluster(t.TempDir())
	defer c.stop()
	c.converge("started")

	c.isolate(c[0]).commit("large", 64, 40_000)
	c.connect()
	c.converge("caught-up")

	c.diverge().commit("replacing", 2, 0)
	c.connect()
	c.converge("rejoined")

	rest := c.isolate(c[0])
	rest.commit("compacted", 20, 0)
	await("both nodes to apply", func() bool { return rest[0].state.clone()["compacted19"] && rest[1].state.clone()["compacted19"] })
	rest.compact()
	c.connect()
	keys := c.converge("installed")
	if want := 4 + 64 + 2 + 20; len(keys) != want || keys["diverged"] || c[0].state.restores.Load() == 0 {
		t.Errorf("after %d snapshots were installed, the keys are %v, want %d", c[0].state.restores.Load(), keys, want)
	}
}

// runUntilKilled prints the last key of each commit, and keeps the nodes busy with catching up and compacting.
func runUntilKilled(dir, run string) {
	c := startCluster(dir)
	c.converge("started" + run)
	for round := 0; ; round++ {
		prefix := fmt.Sprint(run, "-", round, "-")
		rest := c
		if round%2 == 1 {
			rest = c.isolate(c[round%3])
		}
		rest.commit(prefix, 8, 40_000)
		if round%2 == 1 {
			rest.compact()
		}
		c.connect()
		fmt.Println(prefix + "7")
	}
}

func TestKilledNodesKeepWhatWasCommitted(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var committed []string
	for run := range 2 {
		process := exec.CommandContext(t.Context(), os.Args[0], fmt.Sprint(run))
		process.Env, process.Stderr = append(os.Environ(), clusterVariable+"="+dir), os.Stderr
		lines := bufio.NewScanner(must(process.StdoutPipe()))
		check(process.Start())
		for count := 1; lines.Scan(); count++ {
			if committed = append(committed, lines.Text()); count == 2+run {
				check(process.Process.Kill())
			}
		}
		if err := process.Wait(); process.ProcessState.Exited() {
			t.Fatalf("the cluster has failed: %v", err)
		}
	}
	c := startCluster(dir)
	defer c.stop()
	keys := c.converge("recovered")
	for _, key := range committed {
		if !keys[key] {
			t.Errorf("key %s is lost", key)
		}
	}
}
