package mirror

import (
	"fmt"
	"strings"
	"testing"

	kit "ringlog/test/kit/kerberostest"
)

func TestMirrorDoesNotUseBrokersTicketCache(t *testing.T) {
	t.Setenv("KRB5_CONFIG", kit.WriteFile(t, kit.Config))
	if _, err := (clientFile{path: kit.WriteFile(t, "sasl.mechanism=GSSAPI")}).load(); !strings.Contains(fmt.Sprint(err), "must name its own") {
		t.Error(err)
	}
}
