package group

import (
	"reflect"
	"testing"
)

func TestOverviewOfAStreamsGroupHasTheInputsOfItsTasks(t *testing.T) {
	r := newStreamsRig(t)
	r.send(streamsJoin("a"))
	got, described := r.ask(&DescribeAny{GroupID: "app"}).(*Overview), r.describe()
	if got.Type != TypeStreams || got.State != described.State || !reflect.DeepEqual(got.Subscribed, []string{"in", "through"}) {
		t.Fatalf("got %+v", got)
	}
	if assigned := got.Members[0].Assigned; len(assigned) != 2 || !reflect.DeepEqual(assigned, described.Members[0].Partitions) {
		t.Errorf("the member has %+v, want %+v", assigned, described.Members[0].Partitions)
	}
}
