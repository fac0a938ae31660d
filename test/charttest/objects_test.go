package charttest

import (
	"errors"
	"io"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// object has the fields that the tests need, of all kinds.
type object struct {
	Kind string
	Spec struct {
		Template struct {
			Spec struct{ Containers []container }
		}
		Groups  []alertGroup
		Ingress []ingressRule
	}
}

type ingressRule struct {
	Ports []struct{ Port int }
	From  []map[string]any
}

type alertGroup struct {
	Name  string
	Rules []struct {
		Alert, Expr, For    string
		Labels, Annotations map[string]string
	}
}

type container struct {
	Args      []string
	Env       []variable
	Mounts    []mount              `yaml:"volumeMounts"`
	Liveness  *probe               `yaml:"livenessProbe"`
	Readiness *probe               `yaml:"readinessProbe"`
	Rest      map[string]yaml.Node `yaml:",inline"`
}

type variable struct {
	Name, Value string
	From        map[string]map[string]string `yaml:"valueFrom"`
}

type mount struct {
	Name     string
	Path     string `yaml:"mountPath"`
	ReadOnly bool   `yaml:"readOnly"`
}

type probe struct {
	Get struct{ Path, Scheme string } `yaml:"httpGet"`
}

func objectsOf(t *testing.T, manifest, kind string) (objects []object) {
	for decoder := yaml.NewDecoder(strings.NewReader(manifest)); ; {
		var next object
		err := decoder.Decode(&next)
		if errors.Is(err, io.EOF) {
			return objects
		}
		must(t, err)
		if next.Kind == kind {
			objects = append(objects, next)
		}
	}
}
