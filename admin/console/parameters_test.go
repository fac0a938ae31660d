package console

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ringlog/internal/base/params"
)

// switchesInUse returns the parameters that the code or a template reads as a switch.
func switchesInUse(t *testing.T) map[string]bool {
	code, _ := filepath.Glob("*.go") // the patterns are valid
	templates, _ := filepath.Glob("templates/*.html")
	reads := regexp.MustCompile(`\.flag\("([\w-]+)"\)|\.Flag "([\w-]+)"|"([\w-]+)"\) (?:[!=]= )?"(?:true|false)"`)
	names := map[string]bool{acceptDeletionParameter: true}
	for _, file := range append(code, templates...) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(file, "_test.go") {
			for _, match := range reads.FindAllStringSubmatch(string(text), -1) {
				names[strings.Join(match[1:], "")] = true
			}
		}
	}
	return names
}

func TestEverySwitchOfEveryRouteIsTrueOrFalse(t *testing.T) {
	inUse, checked := switchesInUse(t), 0
	for page := range parametersByPage {
		for _, path := range []string{apiPrefix + page, uiPrefix + page} {
			for _, method := range []string{http.MethodGet, http.MethodPost} {
				set := parametersOf(method, path)
				for name, kind := range set {
					isCheckbox := name == acceptDeletionParameter && path == uiPrefix+page
					if isCheckbox || kind != params.Switch && !inUse[name] {
						continue
					}
					checked++
					for value, valid := range map[string]bool{"true": true, "false": true, "": false, "banana": false, "1": false, "TRUE": false, " true": false} {
						if err := set.Check(url.Values{name: {value}}); (err == nil) != valid {
							t.Errorf("%s %s?%s=%q: got %v", method, path, name, value, err)
						}
					}
				}
			}
		}
	}
	if len(inUse) < 15 || checked < 100 {
		t.Errorf("found only %d switches in the code, and %d in the routes", len(inUse), checked)
	}
}
