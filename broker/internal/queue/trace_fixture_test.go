package queue

import (
	"encoding/json"
	"testing"
)

func TestShareTraceFixture(t *testing.T) {
	const (
		request  = `{"Topic":[1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],"Partition":2,"Offsets":[3,5],"Checksums":[0,6],"ImageIndex":4}`
		response = `{"Read":2,"Sources":["orders"],"Earlier":[{"Topic":[6,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],"Partition":7,"Offset":8,"Checksum":9}]}`
	)
	got, err := json.Marshal(traceRequest{Topic: [16]byte{1}, Partition: 2, Offsets: []int64{3, 5}, Checksums: []uint32{0, 6}, ImageIndex: 4})
	if err != nil || string(got) != request {
		t.Errorf("got %s, want %s: %v", got, request, err)
	}
	got, err = json.Marshal(traceResponse{Read: 2, Sources: []string{"orders"}, Earlier: []earlierLetter{{sharePosition{Topic: [16]byte{6}, Partition: 7, Offset: 8}, 9}}})
	if err != nil || string(got) != response {
		t.Errorf("got %s, want %s: %v", got, response, err)
	}
}
