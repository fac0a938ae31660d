package peer

import (
	"encoding/json"
	"testing"
)

func TestHelloFixture(t *testing.T) {
	const older = `{"Version":1,"ClusterID":"c","NodeID":2,"Incarnation":3,"DirectoryID":[4,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],"Address":"a:1"`
	h := hello{Version: 1, Identity: Identity{ClusterID: "c", NodeID: 2, Incarnation: 3, DirectoryID: [16]byte{4}, Address: "a:1"}}
	for want, voter := range map[string]*int32{older + "}": nil, older + `,"Voter":0}`: new(int32)} {
		h.Voter = voter
		if got, err := json.Marshal(h); err != nil || string(got) != want {
			t.Errorf("got %s, want %s: %v", got, want, err)
		}
	}
}
