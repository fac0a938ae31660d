package console

import (
	"net/url"
	"strings"
	"testing"

	"ringlog/broker/mirror"
)

func TestMirrorCommandHasNoCredentials(t *testing.T) {
	for _, source := range []string{"alice:hunter2@localhost:1", "SASL_SSL://alice:hunter2@localhost:1", "alice:hunter2"} {
		r := &request{form: url.Values{"mirror": {"east"}, "source": {source}}}
		if got := (mirrorChange{mirror.OpCreate}).command(r); got != "ringlog mirror create east" {
			t.Errorf("%s: got %s", source, got)
		}
	}
}

func TestMirrorFormCopiesNoGroupsOnlyOnRequest(t *testing.T) {
	create, r := mirrorChange{mirror.OpCreate}, &request{form: url.Values{"mirror": {"east"}, "groups": {""}}}
	if q, err := create.request(r); err != nil || q.GroupPattern != nil {
		t.Errorf("an empty field: %+v, %v", q, err)
	}
	r.form.Set("no-groups", "true")
	if q, err := create.request(r); err != nil || q.GroupPattern == nil || *q.GroupPattern != "" || !strings.Contains(string(create.command(r)), "--groups ''") {
		t.Errorf("no-groups: %+v, %v, %s", q, err, create.command(r))
	}
	r.form.Set("groups", "billing")
	if _, err := create.request(r); err == nil {
		t.Error("groups and no-groups are accepted together")
	}
}
