package httpapi

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"ringlog/extension"
)

type parameter struct {
	Ref      string `yaml:"$ref"`
	Name, In string
}

// The responses are checked against the schemas in server/internal/extensiontest.
func TestOpenAPIListsEveryRouteParameterAndCode(t *testing.T) {
	var spec struct {
		Paths      map[string]map[string]struct{ Parameters []parameter }
		Components struct {
			Parameters map[string]parameter
			Schemas    map[string]struct {
				Properties map[string]struct {
					Properties map[string]struct{ Enum []extension.Code }
				}
			}
		}
	}
	if err := yaml.Unmarshal(specification, &spec); err != nil {
		t.Fatal(err)
	}
	var documented, served []string
	for route, methods := range spec.Paths {
		for method, operation := range methods {
			name := strings.ToUpper(method) + " " + route
			documented = append(documented, name)
			for _, p := range operation.Parameters {
				if p.Ref != "" {
					p = spec.Components.Parameters[path.Base(p.Ref)]
				}
				if p.In != "header" {
					documented = append(documented, name+" "+p.In+":"+p.Name)
				}
			}
		}
	}
	for _, r := range routes {
		name := r.method + " " + r.path
		served = append(served, name)
		for _, p := range r.parameters {
			served = append(served, name+" query:"+p)
		}
		for _, match := range regexp.MustCompile(`\{(\w+)\}`).FindAllStringSubmatch(r.path, -1) {
			served = append(served, name+" path:"+match[1])
		}
	}
	slices.Sort(documented)
	if slices.Sort(served); !slices.Equal(documented, served) {
		t.Errorf("documented:\n%s\nserved:\n%s", strings.Join(documented, "\n"), strings.Join(served, "\n"))
	}
	codes := slices.Sorted(slices.Values(spec.Components.Schemas["Error"].Properties["error"].Properties["code"].Enum))
	if want := slices.Sorted(maps.Keys(statuses)); !slices.Equal(codes, want) {
		t.Errorf("documented codes %v, want %v", codes, want)
	}
}
