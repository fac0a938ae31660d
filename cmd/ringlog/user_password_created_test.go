package main

import (
	"strings"
	"testing"

	"ringlog/test/kit/ringlogtest"
)

func TestUserCreateSaysWhetherTheUserIsNew(t *testing.T) {
	t.Parallel()
	s := consumeSite{t: t, address: ringlogtest.Start(t, ringlogtest.Options{}).Address}
	for _, step := range []struct{ arguments, want string }{
		{"shop", `Created the new user "shop"`},
		{"shop", `password of the existing user "shop"`},
		{"shop --mechanism SCRAM-SHA-512", `password of the existing user "shop"`},
		{"shop", "The password is unchanged, so all connections stay open"},
		{"shop --planned-rotation", "an earlier password stay open"},
		{"shopp --planned-rotation", `Created the new user "shopp"`},
		{"till --json", `"created":true`},
		{"till --json", `"created":false`},
	} {
		output, _ := s.run(exitOK, "a-password\n", "user create --password-stdin "+step.arguments)
		if !strings.Contains(strings.ReplaceAll(output, `": `, `":`), step.want) {
			t.Errorf("%s: got %q, want %s", step.arguments, output, step.want)
		}
	}
}
