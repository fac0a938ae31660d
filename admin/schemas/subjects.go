package schemas

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// listBytesMax bounds a list of subjects or versions.
const listBytesMax = 4 << 20

// Version is a schema as the registry returns it. A lookup by id leaves Subject, Version and ID empty.
type Version struct {
	Subject    string      `json:"subject"`
	Version    int         `json:"version"`
	ID         uint32      `json:"id"`
	Type       string      `json:"schemaType"` // absent for Avro
	Schema     string      `json:"schema"`
	References []Reference `json:"references"`
	Rules      ruleSet     `json:"ruleSet,omitzero"`
}

// Reference names a schema that another one imports.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// Subjects returns the names of all subjects in order.
func (r *Registry) Subjects(ctx context.Context) ([]string, error) {
	names, err := fetch[[]string](ctx, r, "/subjects", listBytesMax)
	slices.Sort(names)
	return names, err
}

// Versions returns the versions of a subject, oldest first.
func (r *Registry) Versions(ctx context.Context, subject string) ([]int, error) {
	if err := checkSubject(subject); err != nil {
		return nil, err
	}
	versions, err := fetch[[]int](ctx, r, versionsPath(subject), listBytesMax)
	slices.Sort(versions)
	return versions, err
}

// Version returns a version of a subject: a number, or "latest" or "".
func (r *Registry) Version(ctx context.Context, subject, version string) (Version, error) {
	if err := checkSubject(subject); err != nil {
		return Version{}, err
	}
	version = cmp.Or(version, "latest")
	if number, err := strconv.ParseUint(version, 10, 31); version != "latest" && (err != nil || number == 0) {
		return Version{}, fmt.Errorf("version %.40q is neither a positive number nor latest", version)
	}
	v, err := r.get(ctx, versionsPath(subject)+"/"+version)
	if err != nil {
		return v, fmt.Errorf("subject %.200q, version %s: %w", subject, version, err)
	}
	return v, nil
}

// checkSubject rejects names that a server or proxy would resolve to another path, even when they are escaped.
func checkSubject(subject string) error {
	if subject == "." || strings.Contains("/"+subject+"/", "/../") {
		return fmt.Errorf("subject %.200q is a relative path", subject)
	}
	return nil
}

func versionsPath(subject string) string { return "/subjects/" + url.PathEscape(subject) + "/versions" }
