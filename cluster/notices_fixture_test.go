package cluster

import (
	"encoding/json"
	"strings"
	"testing"

	"ringlog/internal/adminwire"
	"ringlog/meta"
)

func TestNoticesFixture(t *testing.T) {
	const want = `{"Conflicts":[{"node_id":1,"directory":"d","revision":2,"index":3,"summary":"s","withdrawal":{"acls":"BA==","all_credentials":true},` +
		`"epoch":5,"generation":[6,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0]}],"Strangers":[{"node_id":7,"address":"a:1","cluster_id":"c","voter":8}]}`
	got, err := json.Marshal(notices{
		Conflicts: []ConflictReport{{
			MetadataConflict: adminwire.MetadataConflict{NodeID: 1, Directory: "d", Revision: 2, Index: 3, Summary: "s"},
			Withdrawal:       meta.Withdrawal{ACLs: []byte{4}, AllCredentials: true}, Epoch: 5, Generation: [16]byte{6},
		}},
		Strangers: []adminwire.Stranger{{NodeID: 7, Address: "a:1", ClusterID: "c", Voter: 8}},
	})
	if err != nil || string(got) != want {
		t.Errorf("got %s, want %s: %v", got, want, err)
	}
}

func TestConflictReportFixture(t *testing.T) {
	const want = `{"node_id":1,"directory":"d","revision":2,"index":3,"summary":"s","replaced":true,"minor":true,"discarded":true}`
	got, err := json.Marshal(joinRequest{Conflict: &adminwire.MetadataConflict{NodeID: 1, Directory: "d", Revision: 2, Index: 3, Summary: "s", Replaced: true, Minor: true, Discarded: true}})
	if err != nil || !strings.HasSuffix(string(got), `,"Conflict":`+want+"}") {
		t.Errorf("got %s, want the conflict %s: %v", got, want, err)
	}
}
