package security

import (
	"strings"
	"testing"
)

func TestProviderValueMustNotEndItsQuotes(t *testing.T) {
	const quoted = `Module required username="node" password="${env:P}";`
	for _, c := range []struct {
		template, secret string
		valid            bool
	}{
		{quoted, `c2Vj//cmV0+==`, true},
		{quoted, `escaped\"quote\\`, true},
		{quoted, `a"b`, false},
		{quoted, `a";//rest`, false},
		{quoted, "a\n;//rest", false},
		{quoted, `a" other="rest`, false},
		{quoted, `long" password="a`, false},
		{`Module required password='${env:P}';`, `a';//rest`, false},
		{`Module required password='${env:P}';`, `a"b`, true},
		{`Module required username=${env:U} password="${env:P}";`, `a";//rest`, false},
		{`Module required password=${env:P};`, `a;/rest`, false},
		{`Module required password=${env:P};`, "word\n", true},
		{`Module required password=${env:P};`, `"a b"`, true},
		{`${env:P}`, `Module required password="whole";`, true},
		{`Module required ${env:P};`, `user_a="a" user_b="b"`, true},
	} {
		expand := strings.NewReplacer("${env:P}", c.secret, "${env:U}", "node").Replace
		if _, err := CheckExpandedLogin(jaasConfig, c.template, expand(c.template), expand); (err == nil) != c.valid {
			t.Errorf("%s with %q: %v", c.template, c.secret, err)
		}
	}
}
