package console

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"ringlog/admin/schemas"
	"ringlog/meta"
)

const (
	// subjectDetailsMax rows of a list get their latest version, by subjectLookupsMax requests at a time.
	subjectDetailsMax = 100
	subjectLookupsMax = 4
	versionsShownMax  = 200
	// subjectMemoryBytes is reserved for the registry's responses to one page.
	subjectMemoryBytes = 4 << 20
)

// topicSubject matches the names that serializers derive from a topic by default.
var topicSubject = regexp.MustCompile(`^([\w.-]+)-(key|value)$`)

// seesSubject stands in for the registry's own access control, which sees only the broker's credentials.
func (r *request) seesSubject(subject string) bool {
	if r.ReadOnly() {
		return false
	}
	if m := topicSubject.FindStringSubmatch(subject); m != nil && (r.Allows(meta.OpRead, meta.ACLTopic, m[1]) || r.Allows(meta.OpWrite, meta.ACLTopic, m[1])) {
		return true
	}
	return r.Allows(meta.OpDescribeConfigs, meta.ACLCluster, meta.ClusterResourceName)
}

func (r *request) requireSubject(subject string) error {
	if r.seesSubject(subject) {
		return nil
	}
	if m := topicSubject.FindStringSubmatch(subject); m != nil {
		return r.require(meta.OpRead, meta.ACLTopic, m[1])
	}
	if r.ReadOnly() { // which denies reading records, with the remedy
		return r.require(meta.OpRead, meta.ACLTopic, subject)
	}
	return r.requireCluster(meta.OpDescribeConfigs)
}

func (c *Console) requireRegistry() error {
	if c.Registry == nil {
		return notFound("this broker has no schema registry; set schema-registry")
	}
	return nil
}

func registryFailure(err error) error {
	switch {
	case errors.Is(err, schemas.ErrUnavailable):
		return err
	case errors.Is(err, schemas.ErrNotFound):
		return notFound("%v", err)
	}
	return invalid("%v", err)
}

type subjectList struct {
	// Registry says whether this broker has one.
	Registry bool         `json:"registry"`
	Subjects []subjectRow `json:"subjects"`
	Listing  listing      `json:"listing"`
}

type subjectRow struct {
	Subject string `json:"subject"`
	// Topic and Part, which is key or value, are set if the subject is named after a topic that the user can see.
	Topic string `json:"topic,omitempty"`
	Part  string `json:"part,omitempty"`
	// Format, Version and ID are absent if they were not looked up.
	Format  string `json:"format,omitempty"`
	Version int    `json:"version,omitempty"`
	ID      uint32 `json:"id,omitempty"`
}

func (c *Console) subjectRow(r *request, subject string, v schemas.Version) subjectRow {
	row := subjectRow{Subject: subject, Version: v.Version, ID: v.ID}
	if v.ID != 0 {
		row.Format = strings.ToLower(cmp.Or(v.Type, "avro"))
	}
	if m := topicSubject.FindStringSubmatch(subject); m != nil && r.seesTopic(m[1]) {
		if _, err := c.findTopic(m[1]); err == nil {
			row.Topic, row.Part = m[1], m[2]
		}
	}
	return row
}

func (c *Console) subjects(r *request) (*subjectList, error) {
	list := &subjectList{Registry: c.Registry != nil, Subjects: []subjectRow{}}
	if !list.Registry {
		return list, nil
	}
	if err := r.reserve(subjectMemoryBytes); err != nil {
		return nil, err
	}
	names, err := c.Registry.Subjects(r.ctx)
	if err != nil {
		return nil, registryFailure(err)
	}
	matches := r.matcher()
	names, list.Listing, err = paginate(r, slices.DeleteFunc(names, func(name string) bool { return !matches(name) || !r.seesSubject(name) }), "", nil)
	latest := make([]schemas.Version, len(names))
	var lookups errgroup.Group
	lookups.SetLimit(subjectLookupsMax)
	ctx, cancel := context.WithTimeout(r.ctx, r.peerTimeout)
	defer cancel()
	for i := 0; i < min(len(names), subjectDetailsMax) && !r.flag("names"); i++ {
		lookups.Go(func() error {
			v, err := c.Registry.Version(ctx, names[i], "")
			latest[i] = schemas.Version{Type: v.Type, Version: v.Version, ID: v.ID}
			return err
		})
	}
	_ = lookups.Wait() // the row stays without details, and the subject's page shows the error
	for i, name := range names {
		list.Subjects = append(list.Subjects, c.subjectRow(r, name, latest[i]))
	}
	return list, err
}

// schemaDetail is one version of a subject.
type schemaDetail struct {
	subjectRow
	// Versions are the newest ones, newest first.
	Versions   []int               `json:"versions"`
	Text       string              `json:"text"`
	References []schemas.Reference `json:"references,omitempty"`
	Messages   []string            `json:"messages,omitempty"`
	Sample     string              `json:"sample,omitempty"`
	// Note says why there is no sample.
	Note string `json:"note,omitempty"`
}

func (c *Console) schema(r *request) (*schemaDetail, error) {
	subject := r.form.Get("subject")
	if subject == "" {
		return nil, invalid("subject is required")
	}
	if err := cmp.Or(r.requireSubject(subject), c.requireRegistry()); err != nil {
		return nil, err
	}
	if err := r.reserve(subjectMemoryBytes); err != nil {
		return nil, err
	}
	v, badVersion := c.Registry.Version(r.ctx, subject, r.text("version"))
	versions, badList := c.Registry.Versions(r.ctx, subject)
	if err := cmp.Or(badVersion, badList); err != nil {
		return nil, registryFailure(err)
	}
	slices.Reverse(versions)
	d := &schemaDetail{subjectRow: c.subjectRow(r, subject, v), Versions: versions[:min(len(versions), versionsShownMax)], Text: indentJSON([]byte(v.Schema)), References: v.References}
	encoder, err := c.Registry.Encoder(r.ctx, schemas.Choice{ID: strconv.Itoa(int(v.ID)), Message: r.text("message")})
	if err == nil {
		var sample []byte
		sample, err = encoder.Sample()
		d.Messages, d.Sample = encoder.Messages(), indentJSON(sample)
	}
	if err != nil {
		d.Note = sentence(err)
	}
	return d, nil
}

// indentJSON changes only spacing. It leaves a text alone that is not JSON or would become very long.
func indentJSON(text []byte) string {
	const indentedBytesMax = 256 << 10
	if json.Valid(text) {
		var out bytes.Buffer
		if _, long := layOutJSON(text, indentedBytesMax, true); !long && json.Indent(&out, text, "", "  ") == nil {
			return out.String()
		}
	}
	return string(text)
}
