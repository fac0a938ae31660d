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
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		Replicas    int
		ServiceName string `yaml:"serviceName"`
		Template    struct{ Spec podSpec }
		Claims      []object `yaml:"volumeClaimTemplates"`
		Groups      []alertGroup
	}
}

type alertGroup struct {
	Name  string
	Rules []struct {
		Alert, Expr, For    string
		Labels, Annotations map[string]string
	}
}

type podSpec struct {
	Containers  []container
	Volumes     []volume
	HostAliases []hostAlias          `yaml:"hostAliases"`
	Rest        map[string]yaml.Node `yaml:",inline"`
}

type hostAlias struct {
	IP        string
	Hostnames []string
}

type volume struct {
	Name      string
	Secret    map[string]string `yaml:",omitempty"`
	ConfigMap map[string]string `yaml:"configMap,omitempty"`
	HostPath  map[string]string `yaml:"hostPath"`
}

type container struct {
	Args      []string
	Env       []variable
	Mounts    []mount              `yaml:"volumeMounts"`
	Liveness  *probe               `yaml:"livenessProbe,omitempty"`
	Readiness *probe               `yaml:"readinessProbe,omitempty"`
	Rest      map[string]yaml.Node `yaml:",inline"`
}

type variable struct {
	Name, Value string
	From        map[string]map[string]string `yaml:"valueFrom,omitempty"`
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
