package params

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestParseRejectsWhatARouteWouldIgnore(t *testing.T) {
	set := Texts("topic").Switches("dry_run").Lists("config")
	for _, c := range []struct{ query, body, want string }{
		{query: "topic=a&dry_run=true&config=a&config=b&utm_source=mail&_=1"},
		{query: "dry_run=false"},
		{query: "dry_run", want: "must be true or false"},
		{query: "dry_run=", want: "must be true or false"},
		{query: "dry-run=true", want: `unknown parameter "dry-run"; this request takes config, dry_run, topic`},
		{query: "topic=a&topic=b", want: "topic is repeated"},
		{query: "dry_run=yes", want: "must be true or false"},
		{query: "topic=a;dry_run=true", want: "malformed query"},
		{body: "topic=a", want: "not in a body"},
	} {
		_, err := set.Parse(httptest.NewRequest("GET", "/?"+c.query, strings.NewReader(c.body)))
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
