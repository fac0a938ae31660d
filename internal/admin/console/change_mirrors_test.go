package console

import (
	"net/url"
	"testing"

	"ringlog/internal/mirror"
)

func TestMirrorCommandHasNoCredentials(t *testing.T) {
	for _, source := range []string{"alice:hunter2@localhost:1", "SASL_SSL://alice:hunter2@localhost:1", "alice:hunter2"} {
		r := &request{form: url.Values{"mirror": {"east"}, "source": {source}}}
		if got := (mirrorChange{mirror.OpCreate}).command(r); got != "ringlog mirror create east" {
			t.Errorf("%s: got %s", source, got)
		}
	}
}
