package queue

import (
	"encoding/json"
	"testing"
)

func TestShareEpochsRequestFixture(t *testing.T) {
	const want = `{"Positions":[{"Topic":[1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],"Partition":2,"Offset":3}],"ImageIndex":4}`
	got, err := json.Marshal(shareEpochsRequest{Positions: []sharePosition{{Topic: [16]byte{1}, Partition: 2, Offset: 3}}, ImageIndex: 4})
	if err != nil || string(got) != want {
		t.Errorf("got %s, want %s: %v", got, want, err)
	}
}
