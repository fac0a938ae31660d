package server

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"ringlog/cluster"
	"ringlog/cluster/peer"
	"ringlog/internal/base/porttest"
	"ringlog/meta"
	"ringlog/test/kit/testenv"
)

// fixedWitness has the same record for every node.
type fixedWitness peer.Recorded

func (w fixedWitness) RecordedAt(string) peer.Recorded          { return peer.Recorded(w) }
func (w fixedWitness) RecordedFor(peer.Identity) peer.Recorded  { return peer.Recorded(w) }
func (fixedWitness) CheckRecorded(peer.Identity, peer.Recorded) {}

func TestSecurityRemedyAfterAWrongRecord(t *testing.T) {
	testenv.SoakOnly(t)
	dir := directoryAtLevel(t, meta.LevelFloor)
	base := fmt.Sprintf("log.dirs=%s peer-addr=127.0.0.1:%d peers=1@127.0.0.1:%[2]d ", dir, porttest.Take(t, 1)[0])
	plain := func(settings string) Config { return disksConfig(t, base+settings) }
	s := start(t, plain(""))
	member, _ := s.controller.Image().Member(1)
	clone := peer.New(peer.Options{
		Self: func() peer.Identity {
			return peer.Identity{ClusterID: s.identity.clusterID, NodeID: 7, Address: "clone:1", Generation: s.controller.Image().Generation()}
		},
		Witness: fixedWitness{DirectoryID: member.DirectoryID, Address: member.PeerAddress, Protections: "clients.sasl"},
	})
	send := func() { _, _ = clone.Observe(t.Context(), member.PeerAddress, "probe") }
	send()
	waitUntil(t, "the node's failure", func() bool { return len(s.failed) > 0 })
	failure := (<-s.Failed()).Error()
	stop(t, s)
	if _, err := Start(t.Context(), plain("")); !errors.Is(err, cluster.ErrSecurityRemoved) || !strings.Contains(failure, "clone:1") {
		t.Fatalf("after %q: %v", failure, err)
	}
	approved := plain(regexp.MustCompile(meta.RemoveSecurityConfig + `=\S+`).FindString(failure))
	s = start(t, approved)
	if send(); len(s.failed) > 0 {
		t.Errorf("despite the approval: %v", <-s.failed)
	}
	stop(t, s)
	stop(t, start(t, plain("")))
}
