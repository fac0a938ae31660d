package console

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
)

func TestNewACLMustBeAbleToMatch(t *testing.T) {
	for parameters, want := range map[string]string{
		"principal=user:bob": `write "User:bob"`, "principal=User:+bob": `write "User:bob"`,
		"topic=*&prefixed=true": "not a wildcard", "group=*&prefixed=true": "not a wildcard",
		"topic=pay*": "not a wildcard", "preset=&topic=&group=&resource_type=Topic&resource_name=pay*&prefixed=true": "not a wildcard",
		"group=a*": "not a wildcard", "principal=User:user:bob&topic=*": "<nil>", "principal=user": "<nil>",
	} {
		form, _ := url.ParseQuery(parameters + "&deny=true&preset=consumer&principal=bob&topic=t&group=g") // the first value counts
		if got := fmt.Sprint((&request{form: form}).newACLs().err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", parameters, got, want)
		}
	}
}
