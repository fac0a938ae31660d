package health

import (
	"strings"
	"testing"
)

func TestEveryKindLinksToTheManual(t *testing.T) {
	for _, r := range Rules {
		if r.doc == "" || strings.HasPrefix(r.doc, "internals/") {
			t.Errorf("%s links to %q, which is not a page of the manual", r.Kind, r.doc)
		}
	}
}
