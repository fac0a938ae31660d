package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"ringlog/cluster"
	"ringlog/cluster/peer"
	"ringlog/internal/base/porttest"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
	"ringlog/test/kit/testenv"
)

// fixedWitness has the same record for every node.
type fixedWitness peer.Recorded

func (w fixedWitness) RecordedAt(string) peer.Recorded          { return peer.Recorded(w) }
func (w fixedWitness) RecordedFor(peer.Identity) peer.Recorded  { return peer.Recorded(w) }
func (fixedWitness) CheckRecorded(peer.Identity, peer.Recorded) {}

func TestSecurityRemedyAfterAWrongRecord(t *testing.T) {
	testenv.SoakOnly(t)
	for _, level := range []meta.FeatureLevel{2, 3} {
		dir, finalized := directoryAtLevel(t, level), level.Has(meta.FeatureKeptSecurity)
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
		if finalized {
			s = start(t, approved)
			if send(); len(s.failed) > 0 {
				t.Errorf("despite the approval: %v", <-s.failed)
			}
			stop(t, s)
		} else {
			if _, err := Start(t.Context(), approved); !strings.Contains(fmt.Sprint(err), resetSecurityRemedy) {
				t.Fatal(err)
			}
			mustSucceed(t, os.Remove(filepath.Join(dir, nodedir.Security)))
		}
		stop(t, start(t, plain("")))
	}
}

func TestSecurityLevelEndsTheWaitOfAMetadataConflict(t *testing.T) {
	testenv.SoakOnly(t)
	enterTempDir(t)
	id, err := openIdentity(t.TempDir(), 0, randomness)
	mustSucceed(t, errors.Join(err, os.Mkdir("0", 0o700), id.write("0")))
	store, err := raftctl.Open(t.Context(), "0", raftctl.Options{ClusterID: id.clusterID, DirectoryID: id.directoryID, Create: true, Level: meta.FeatureKeptSecurity.Level() - 1})
	mustSucceed(t, err)
	mustSucceed(t, store.Close())
	keeping := keptSecurityPair(t)
	plain := func(node int) Config {
		c := keeping(node, "PLAINTEXT")
		mustSucceed(t, c.Set(meta.KeepSecurityConfig, "false"))
		return c
	}
	start(t, plain(0))
	stop(t, start(t, plain(1)))
	stored, err := raftctl.ReadSurvivor("1", 1, id.clusterID)
	mustSucceed(t, err)
	mustSucceed(t, (&MetadataConflict{State: stateOf(stored.Image)}).write("1"))
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	if _, err := startOnce(ctx, keeping(1, "PLAINTEXT"), raftctl.ErrDiverged); !errors.Is(err, cluster.ErrSecurityLevel) {
		t.Error(err)
	}
}
