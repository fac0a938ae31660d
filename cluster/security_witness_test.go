package cluster

import (
	"testing"

	"ringlog/cluster/peer"
	"ringlog/meta"
	"ringlog/raftctl"
)

func TestSecurityRecordOfACloneHasItsCurrentAddress(t *testing.T) {
	t.Parallel()
	c := &tokenCluster{T: t, ctx: t.Context()}
	clone, member := c.emptyNode(1, 1), c.emptyNode(2, 1).identity()
	original := member
	original.Address = "original"
	clone.options.Stored = imageWithRecord(original, "clients.tls")
	c.attachQuorum(clone, raftctl.Options{Create: true, Level: meta.LevelMax})
	_, err := clone.admit(c.ctx, member, joinRequest{Voters: 1})
	c.check(err)
	_, err = clone.quorum.Load().Propose(c.ctx, meta.RecordNodeSettings{ID: member.NodeID, DirectoryID: member.DirectoryID, Settings: map[string]string{meta.ProtectionsSetting: "clients.sasl"}})
	c.check(err)
	if got := (securityWitness{clone}).RecordedFor(original); got.Address != member.Address || got.Protections != "clients.sasl,clients.tls" {
		t.Errorf("%+v", got)
	}
}

func TestSecurityRecordUsesTheSurveyOnlyDuringStartup(t *testing.T) {
	receiver := peer.Identity{ClusterID: "c", NodeID: 1, DirectoryID: [16]byte{1}, Address: "receiver:1"}
	sender := &Node{options: Options{Stored: imageWithRecord(receiver, "peer.tls")}}
	sender.surveyed.Store(&[]sighting{{Identity: receiver, dialed: "alias"}})
	for _, want := range []string{"peer.tls", ""} {
		if got := (securityWitness{sender}).RecordedAt("alias"); got.Protections != want {
			t.Errorf("%+v, want %q", got, want)
		}
		sender.protections.Store(new(string))
	}
}
