package unlisted

import (
	"fmt"
	"strings"
	"testing"

	"ringlog/meta"
)

func imageWith(t *testing.T, acls ...meta.ACL) *meta.Image {
	image := meta.NewImage()
	for _, command := range []meta.Command{meta.FormatCluster{ClusterID: "c"}, meta.StartBroker{ID: 1}, meta.AlterAccess{AddACLs: acls},
		meta.CreateTopics{Topics: []meta.NewTopic{{Name: "taken", ID: meta.TopicID{1}, LogIDs: []meta.LogID{{1}}, ReplicationFactor: 1}}}} {
		var err error
		if image, _, _, err = meta.Apply(image, image.Index+1, command); err != nil {
			t.Fatal(err)
		}
	}
	return image
}

var found = []Log{
	{ID: "short", Topic: "a", EndOffset: 5, LastEpoch: 2},
	{ID: "trimmed", Topic: "a", StartOffset: 4, EndOffset: 9, LastEpoch: 2},
	{ID: "complete", Topic: "a", EndOffset: 9, LastEpoch: 2},
	{ID: "deposed", Topic: "a", EndOffset: 20, LastEpoch: 1},
	{ID: "corrupt", Topic: "a", EndOffset: 10, LastEpoch: 2, Error: "x"},
	{ID: "empty", Topic: "a", Partition: 2, LastEpoch: 7},
	{ID: "only", Topic: "a", Partition: 2, EndOffset: 1},
	{ID: "other", Topic: "taken", EndOffset: 99},
	{ID: "unreadable", Error: "x", Bytes: 70},
	{ID: "unfinished", Error: "x"},
}

func describe(plan Response, err error) string {
	if err != nil {
		return err.Error()
	}
	var ids []string
	for _, l := range plan.Logs {
		ids = append(ids, l.ID)
	}
	return fmt.Sprint(plan.Topic, ids, plan.EmptyPartitions, len(plan.Remaining))
}

func TestPlanChoosesTheMostCompleteLogs(t *testing.T) {
	for want, r := range map[string]Request{
		"a[complete only] [1] 5":      {Topic: "a"},
		"b[deposed only] [1] 5":       {Topic: "a", As: "b", IDs: []string{"deposed"}},
		"log other is not":            {Topic: "a", IDs: []string{"other"}},
		"log short is not":            {Topic: "a", IDs: []string{"deposed", "short"}},
		"taken is taken":              {Topic: "taken"},
		"__consumer_offsets is taken": {Topic: "a", As: meta.OffsetsTopic},
		"no broker has":               {As: "b"},
	} {
		if got := describe(Plan(imageWith(t), found, r)); !strings.Contains(got, want) {
			t.Errorf("%+v: %s, want %s", r, got, want)
		}
	}
}

func TestPlanRejectsAnOutdatedCopy(t *testing.T) {
	outdated := Log{ID: "old", Topic: "a", EndOffset: 5, OutdatedOn: "/b"}
	for end, want := range map[int64]string{4: "ringlog disk accept /b", 5: "[replica]", 6: "[replica]"} {
		logs := []Log{outdated, {ID: "replica", Topic: "a", EndOffset: end}}
		if got := describe(Plan(imageWith(t), logs, Request{Topic: "a"})); !strings.Contains(got, want) {
			t.Errorf("a replica that ends at %d: %s, want %s", end, got, want)
		}
	}
}

func TestANewNameGivesNobodyAccess(t *testing.T) {
	acl := func(topic string, op meta.Operation, deny bool) meta.ACL {
		return meta.ACL{ACLPattern: meta.ACLPattern{Resource: meta.ACLTopic, Name: topic, Prefixed: topic != "*"}, Principal: "User:eve", Host: "*", Operation: op, Deny: deny}
	}
	everything := acl("*", meta.OpRead, false)
	for _, c := range []struct {
		as   string
		acls []meta.ACL
		want string
	}{
		{"b", []meta.ACL{everything, acl("a", meta.OpAll, true)}, "is denied reading a but not b"},
		{"b", []meta.ACL{acl("b", meta.OpRead, false)}, "may read b but has no such ACL for a"},
		{"b", []meta.ACL{acl("a", meta.OpWrite, false)}, "may open it to everyone"},
		{"a2", []meta.ACL{everything, acl("a", meta.OpRead, true)}, "[complete only]"},
		{"", []meta.ACL{acl("a", meta.OpRead, true)}, "[complete only]"},
	} {
		if got := describe(Plan(imageWith(t, c.acls...), found, Request{Topic: "a", As: c.as})); !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestPlanSaysWhatItDoesNotRestore(t *testing.T) {
	logs := []Log{{ID: "whole", Topic: "a", EndOffset: 5}, {ID: "tail", Topic: "a", Partition: 1, StartOffset: 4, EndOffset: 5}}
	elsewhere := meta.ACL{ACLPattern: meta.ACLPattern{Resource: meta.ACLTopic, Name: "taken"}, Principal: "User:a", Host: "*", Operation: meta.OpRead}
	plan, err := Plan(imageWith(t, elsewhere), logs, Request{Topic: "a"})
	if err != nil || len(plan.Warnings) != 2 || !strings.Contains(plan.Warnings[0], "Partitions [1] lack") || !strings.Contains(plan.Warnings[1], "No ACL applies to a") {
		t.Errorf("%q, %v", plan.Warnings, err)
	}
	if plan, err = Plan(imageWith(t), logs[:1], Request{Topic: "a"}); err != nil || len(plan.Warnings) > 0 {
		t.Errorf("a complete log: %q, %v", plan.Warnings, err)
	}
	if plan, err = Plan(imageWith(t), logs[:1], Request{Topic: "a", Authorizing: true}); err != nil || len(plan.Warnings) != 1 {
		t.Errorf("all ACLs are lost: %q, %v", plan.Warnings, err)
	}
}

func TestLogWithoutANameIsAdoptedByItsID(t *testing.T) {
	for want, r := range map[string]Request{
		"choose a name with --as": {Topic: "unreadable"},
		"add an ACL for it first": {Topic: "unreadable", As: "b", Authorizing: true},
		"b[unreadable] []":        {Topic: "unreadable", As: "b"},
		"no broker has":           {Topic: "complete", As: "b"},
		"nor a readable record":   {Topic: "unfinished", As: "b"},
	} {
		if got := describe(Plan(imageWith(t), found, r)); !strings.Contains(got, want) {
			t.Errorf("%+v: got %q, want %q", r, got, want)
		}
	}
}

func TestAdoptionOnACordonedBrokerNamesTheWayOut(t *testing.T) {
	image := meta.NewImage()
	cordon := meta.ConfigAlteration{Scope: meta.ConfigOfBroker, Broker: 1, Changes: []meta.ConfigChange{{Name: "cordoned.log.dirs", Op: meta.ConfigSet, Value: "*"}}}
	for _, command := range []meta.Command{meta.FormatCluster{ClusterID: "c"}, meta.JoinCluster{ID: 1, DirectoryID: [16]byte{1}, PeerAddress: "peer:1", Voters: 3},
		meta.StartBroker{ID: 1, Host: "h", Port: 1, DirectoryID: [16]byte{1}, MinISR: 1}, meta.AlterConfigs{Resources: []meta.ConfigAlteration{cordon}}} {
		var err error
		if image, _, _, err = meta.Apply(image, image.Index+1, command); err != nil {
			t.Fatal(err)
		}
	}
	if got := describe(Plan(image, []Log{{Broker: 1, ID: "x", Topic: "a"}}, Request{Topic: "a"})); !strings.Contains(got, "`ringlog cluster decommission 1 --cancel`") {
		t.Errorf("got %q", got)
	}
}

func TestAdoptedCopiesKeepTheReadersOfTheirSource(t *testing.T) {
	image := imageWith(t, meta.ACL{ACLPattern: meta.ACLPattern{Resource: meta.ACLTopic, Name: "jobs"}, Principal: "User:eve", Host: "*", Operation: meta.OpRead, Deny: true})
	for _, command := range []meta.Command{meta.RaiseLevel{Level: meta.LevelMax}, meta.RecordCopySources{Topic: meta.TopicID{1}, Sources: []string{"jobs"}}} {
		var err error
		if image, _, _, err = meta.Apply(image, image.Index+1, command); err != nil {
			t.Fatal(err)
		}
	}
	logs := []Log{{ID: "listed", Topic: "taken", EndOffset: 1}, {ID: "lost", Topic: "dlq.a", EndOffset: 1}}
	if got := describe(Plan(image, logs, Request{Topic: "taken", As: "b"})); !strings.Contains(got, "is denied reading jobs but not b") {
		t.Errorf("a known source: %s", got)
	}
	if plan, err := Plan(image, logs, Request{Topic: "dlq.a", Authorizing: true}); !strings.Contains(strings.Join(plan.Warnings, " "), "copies") {
		t.Errorf("unknown sources: %q, %v", plan.Warnings, err)
	}
}

func TestAdoptedLettersFormADeadLetterTopic(t *testing.T) {
	for former, want := range map[string]bool{"dlq.a": true, "a": false} {
		if topic := (meta.Topic{Configs: AdoptedConfigs(imageWith(t), former)}); topic.TakesDeadLetters() != want {
			t.Errorf("%s is adopted with %v", former, topic.Configs)
		}
	}
}
