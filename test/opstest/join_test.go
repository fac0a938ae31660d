package opstest

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/test/kit/testenv"
)

func TestMisconfiguredNodeChangesNothing(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	serve := func(flags ...string) []string { return slices.Concat(s.spare.Argv, flags) }
	s.fails(serve("--node-id", "2"), "duplicate node id")
	s.fails(serve("--node-id", "2", "--peers", s.Nodes[0].Peer), "duplicate node id")
	s.fails(serve("--cluster-id", "other"), "cluster id other")
	testenv.WithGrowingTimeout(t, 300*time.Millisecond, func(timeout time.Duration) error {
		output, err := s.exec(serve("--peer-advertise", s.spare.Native, "--set", fmt.Sprint("initial.broker.registration.timeout.ms=", timeout.Milliseconds())))
		if err == nil {
			t.Fatalf("serve succeeded:\n%s", output)
		}
		if !strings.Contains(output, "is unreachable") {
			return fmt.Errorf("%v:\n%s", err, output)
		}
		return nil
	})
	if entries, _ := os.ReadDir(s.spare.DataDir); len(entries) != 1 {
		t.Errorf("the directory holds more than its lock: %v", entries)
	}

	joining := s.spare.Argv
	s.spare.Argv = serve("--peers=", "--peer-addr=")
	must(t, s.spare.Start(t.Context()))
	must(t, s.spare.Stop())
	path := filepath.Join(s.spare.DataDir, "metadata.db")
	before, err := os.ReadFile(path)
	must(t, err)
	s.fails(joining, "another cluster")
	if after, _ := os.ReadFile(path); !slices.Equal(before, after) {
		t.Error("the rejected node's metadata changed")
	}

	for _, frame := range []string{"GET / HTTP/1.1\r\n\r\n", "\x00\x00\x00\x01\x00\x00\x00\x00x", "\x00\x00\x00\x00\x00\x00\x00\x00"} {
		conn, err := net.Dial("tcp", s.Nodes[0].Peer)
		must(t, err)
		_, err = io.WriteString(conn, frame)
		must(t, err)
		if response, _ := io.ReadAll(conn); len(response) > 0 {
			t.Errorf("%q got the response %q", frame, response)
		}
		conn.Close()
	}
	s.run("cluster status", "is healthy")
}

func TestWithoutMajority(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.run("topic create local --replication-factor 1", "") // the first partition goes to broker 1
	s.Nodes[1].Kill()
	s.Nodes[2].Kill()
	s.fails(s.argv("topic create more"), "majority of the voters")
	s.fill("local", 3, 1)
	s.run("consume local --until end --json", `"offset":2`)
}

func TestAllPeerAddressesChange(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.createTopic("orders", 1)
	s.Kill()
	peers := []string{s.Nodes[0].Native, s.Nodes[1].Native, s.Nodes[2].Native}
	for _, n := range s.Nodes {
		n.Argv = append(n.Argv, "--native-addr", "off", "--peer-addr", n.Native, "--peers", strings.Join(peers, ","))
	}
	must(t, s.Start(t.Context()))
	s.eventually("cluster status", "is healthy")
}
