package security

import "testing"

func TestQuotesAroundTheBootstrapUser(t *testing.T) {
	for text, want := range map[string]string{`"admin:a:b"`: "a:b", `admin:"a"`: `"a"`, "admin:a ": "a "} {
		if user, password := (Settings{bootstrapUser: text}).bootstrapLogin(); user != "admin" || password != want {
			t.Errorf("%s gives %q and %q", text, user, password)
		}
	}
}
