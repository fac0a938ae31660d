package endpoint_test

import (
	"fmt"
	"reflect"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"

	"github.com/google/pprof/profile"

	"ringlog/admin/endpoint"
)

var constantProfile = pprof.NewProfile("constant")

func TestProfilesAreReadByPprof(t *testing.T) {
	server := start(t, func(o *endpoint.Options) { o.Profiling = true })
	constantProfile.Add(t, 0)
	defer constantProfile.Remove(t)
	fetch := func(path string) *profile.Profile {
		t.Helper()
		status, _, body := get(t, server, "/debug/pprof/"+path)
		parsed, err := profile.ParseData([]byte(body))
		if status != 200 || err != nil {
			t.Fatalf("%s: %d %.80q: %v", path, status, body, err)
		}
		return parsed
	}
	for path, sampleType := range map[string]string{"profile?seconds=0.01": "cpu", "heap?gc=1": "inuse_space", "allocs?seconds=0.01": "alloc_space", "mutex": "delay"} {
		if p := fetch(path); !slices.ContainsFunc(p.SampleType, func(v *profile.ValueType) bool { return v.Type == sampleType }) {
			t.Errorf("%s has no samples of type %s", path, sampleType)
		}
	}
	if whole, change := fetch("constant"), fetch("constant?seconds=0.01"); len(whole.Sample) != 1 || len(change.Sample) != 0 || change.DurationNanos == 0 {
		t.Errorf("a profile with one constant sample:\n%v\nits change:\n%v", whole, change)
	}

	address := reflect.ValueOf(endpoint.Listen).Pointer()
	for path, want := range map[string]string{
		"":                                   `200 <a href="heap?debug=1">`,
		"cmdline":                            "200 .test",
		fmt.Sprintf("symbol?1+%#x", address): fmt.Sprintf("200 num_symbols: 1\n%#x ringlog/admin/endpoint.Listen\n", address),
		"heap?seconds=0":                     "400 must be positive",
		"missing":                            "404 unknown profile",
		"heap?seconds=1&debug=1":             "400 cannot be combined",
	} {
		wantStatus, wantText, _ := strings.Cut(want, " ")
		if status, _, body := get(t, server, "/debug/pprof/"+path); fmt.Sprint(status) != wantStatus || !strings.Contains(body, wantText) {
			t.Errorf("%q: %d %q, want %q", path, status, body, want)
		}
	}
}
