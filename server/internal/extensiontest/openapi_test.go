package extensiontest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"
)

type schema struct {
	Ref        string `yaml:"$ref"`
	Type       yaml.Node
	Enum       []string
	Required   []string
	Properties map[string]*schema
	Items      *schema
}

type documentedResponse struct {
	Ref     string `yaml:"$ref"`
	Content map[string]struct{ Schema *schema }
}

type document struct {
	Paths map[string]map[string]struct {
		Responses map[string]*documentedResponse
	}

	Components struct {
		Responses map[string]*documentedResponse
		Schemas   map[string]*schema
	}
}

var specification = sync.OnceValue(func() (d document) {
	check(yaml.Unmarshal(must(os.ReadFile("../../../extension/httpapi/openapi.yaml")), &d))
	return d
})

var pathParameter = regexp.MustCompile(`\{\w+\}`)

// conforms checks the status, media type and body of a response. Undocumented fields are errors.
func conforms(r *http.Response, body []byte) error {
	spec := specification()
	var documented *documentedResponse
	if r.StatusCode >= 400 {
		documented = spec.Components.Responses["Error"]
	}
	for template, methods := range spec.Paths {
		if regexp.MustCompile("^" + pathParameter.ReplaceAllString(template, "[^/]+") + "$").MatchString(r.Request.URL.EscapedPath()) {
			documented = cmp.Or(methods[strings.ToLower(r.Request.Method)].Responses[fmt.Sprint(r.StatusCode)], documented)
		}
	}
	if documented != nil && documented.Ref != "" {
		documented = spec.Components.Responses[path.Base(documented.Ref)]
	}
	switch {
	case r.Request.Method == http.MethodOptions:
		return nil
	case documented == nil:
		return fmt.Errorf("status %d is not documented", r.StatusCode)
	case len(documented.Content) == 0 && len(body) == 0:
		return nil
	}
	content, found := documented.Content[strings.TrimSuffix(r.Header.Get("Content-Type"), "; charset=utf-8")]
	if !found {
		return fmt.Errorf("media type %q is not documented", r.Header.Get("Content-Type"))
	}
	for line := range strings.Lines(string(body)) {
		if err := content.Schema.validate(json.RawMessage(strings.TrimSpace(line))); err != nil {
			return err
		}
	}
	return nil
}

func (s *schema) validate(value json.RawMessage) error {
	if s == nil {
		return nil
	}
	if s.Ref != "" {
		return specification().Components.Schemas[path.Base(s.Ref)].validate(value)
	}
	kind := cmp.Or(map[byte]string{'{': "object", '[': "array", '"': "string", 'n': "null", 't': "boolean", 'f': "boolean"}[value[0]], "integer")
	if s.Type.Value != kind && !slices.ContainsFunc(s.Type.Content, func(n *yaml.Node) bool { return n.Value == kind }) {
		return fmt.Errorf("%.80s cannot be of type %s", value, kind)
	}
	if s.Enum != nil && !slices.Contains(s.Enum, strings.Trim(string(value), `"`)) {
		return fmt.Errorf("%s is not one of %v", value, s.Enum)
	}
	var members map[string]json.RawMessage
	var items []json.RawMessage
	var err error
	switch kind {
	case "object":
		err = json.Unmarshal(value, &members)
	case "array":
		err = json.Unmarshal(value, &items)
	}
	for _, item := range items {
		err = cmp.Or(err, s.Items.validate(item))
	}
	for _, name := range s.Required {
		if members[name] == nil {
			return fmt.Errorf("%.80s lacks %s", value, name)
		}
	}
	for name, member := range members {
		if s.Properties[name] == nil {
			return fmt.Errorf("field %s is not documented", name)
		}
		err = cmp.Or(err, s.Properties[name].validate(member))
	}
	return err
}
