package health

import (
	"encoding/json"
	"reflect"
	"testing"

	"ringlog/internal/adminwire"
)

// Brokers of different releases exchange these fields.
func TestBrokerFactsKeepTheirNames(t *testing.T) {
	const text = `{"tier_superseded":true,"withheld":[{"path":"p","logs":1,"rename_to":"id"}],"kept_files":["f"],` +
		`"strangers":[{"node_id":1,"address":"a","cluster_id":"c","voter":2,"split":true}]}`
	want := Broker{TierSuperseded: true, Withheld: []Withheld{{Path: "p", Logs: 1, RenameTo: "id"}}, KeptFiles: []string{"f"},
		Strangers: []adminwire.Stranger{{NodeID: 1, Address: "a", ClusterID: "c", Voter: 2, Split: true}}}
	var got Broker
	if err := json.Unmarshal([]byte(text), &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}
