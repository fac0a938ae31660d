package console

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	"ringlog/admin/schemas"
	"ringlog/extension"
	"ringlog/meta"
)

const (
	// resendBytesMax keeps the form of a record within the limit of a request, at three characters a byte.
	resendBytesMax = 1 << 20
	// resendMemoryFactor covers the record, its fields and their HTML.
	resendMemoryFactor = 8
)

// produceForm has the initial fields of the form. Posting them unchanged resends a record exactly.
type produceForm struct {
	Fields url.Values `json:"fields"`
}

// ProduceFields returns the initial fields, or the submitted ones after an error.
func (s *screen) ProduceFields() url.Values {
	if form, loaded := s.Data.(*produceForm); loaded {
		return form.Fields
	}
	return s.Request.posted
}

func (c *Console) produceForm(r *request) (*produceForm, error) {
	fields := url.Values{}
	for _, name := range []string{"topic", "partition", "encoding", "key", "value", "tombstone", "headers"} {
		fields.Set(name, r.form.Get(name))
	}
	for _, part := range []string{"key", "value"} { // no hidden field comes from a link, so a form sends what it shows
		if r.text(part+"-subject") != "" && c.Registry != nil {
			fields.Set(part+"-encoding", "subject")
			for _, name := range []string{part + "-subject", part + "-version", part + "-message"} {
				fields.Set(name, r.text(name))
			}
		}
	}
	var err error
	if r.text("resend") != "" {
		fields, err = c.resendFields(r)
	}
	if err != nil {
		return nil, err
	}
	if c.Registry != nil {
		fields.Set("registry", "true")
	}
	return &produceForm{fields}, nil
}

func (c *Console) resendFields(r *request) (url.Values, error) {
	topic, err := c.requireTopic(r, meta.OpRead)
	if err != nil {
		return nil, err
	}
	left, right, _ := strings.Cut(r.text("resend"), ":")
	partition, badPartition := strconv.ParseUint(left, 10, 31)
	offset, badOffset := strconv.ParseUint(right, 10, 63)
	if badPartition != nil || badOffset != nil {
		return nil, invalid("resend must be PARTITION:OFFSET")
	}
	found, err := c.readWholeRecord(r, topic.Name, extension.Position{Partition: int32(partition), Offset: int64(offset)})
	if err != nil {
		return nil, err
	}
	fields := url.Values{"topic": {topic.Name}, "source": {topic.Name + ", partition " + left + ", offset " + right}}
	fields.Set("source-partition", left)
	fields.Set("source-digest", placementDigest(topic.Name, found.Key))
	c.fillPart(r, fields, "key", found.Key, schemaHeader(found.Headers, "key"))
	c.fillPart(r, fields, "value", found.Value, schemaHeader(found.Headers, "value"))
	if found.Key != nil && len(found.Key) == 0 {
		fields.Set("empty-key", "true")
	}
	if found.Value == nil {
		fields.Set("tombstone", "true")
	}
	headers, ok := headersAsLines(found.Headers)
	if !ok {
		headers = headersAsJSON(found.Headers)
		fields.Set("headers-encoding", "json")
	}
	fields.Set("headers", headers)
	return fields, nil
}

// placementDigest covers what decides a record's partition. A null key differs from an empty one.
func placementDigest(topic string, key []byte) string {
	return editDigest(topic+" "+strconv.FormatBool(key == nil), key)
}

// partitionParameter names the parameter that has the draft's partition. Unless the user chose one, a resent record
// keeps its partition while its topic and key are unchanged.
func (r *request) partitionParameter(d *draft) string {
	if r.text("partition") == "" && d.key.schema == (schemas.Choice{}) && r.text("source-digest") == placementDigest(r.text("topic"), d.key.data) {
		return "source-partition"
	}
	return "partition"
}

// reserve waits for memory that a page without a scan holds until its response is written.
func (r *request) reserve(bytes int64) error {
	if r.results.memory.Take(r.ctx, &r.results.holding, bytes) != nil {
		return errResultMemory
	}
	return nil
}

// readWholeRecord does not scan, because a scan shortens headers.
func (c *Console) readWholeRecord(r *request, topic string, at extension.Position) (*extension.Record, error) {
	if err := r.reserve(resendMemoryFactor * resendBytesMax); err != nil {
		return nil, err
	}
	found, err := c.operator(r).ReadRecord(r.ctx, topic, at)
	if cause, is := errors.AsType[*extension.Error](err); is && (cause.Code == extension.ErrNotFound || cause.Code == extension.ErrOutOfRange) {
		return nil, notFound("%s", cause.Message)
	}
	size := len(found.Key) + len(found.Value)
	for _, h := range found.Headers {
		size += perHeader + len(h.Key) + len(h.Value)
	}
	if size > resendBytesMax {
		return nil, invalid("the record is larger than %d MiB; resend it with ringlog consume --json and ringlog produce --input json", resendBytesMax>>20)
	}
	return &found, err
}

// fillPart chooses the most readable encoding from which readPart gets the same bytes.
func (c *Console) fillPart(r *request, fields url.Values, name string, data, header []byte) {
	set := func(encoding, text string) {
		fields[name+"-encoding"], fields[name] = []string{encoding}, []string{text}
	}
	if framed, ok := schemas.Frame(header, data); ok && c.Registry != nil {
		text, schema, err := c.Registry.Editable(r.ctx, framed)
		if err == nil && utf8.Valid(text) {
			set("original", indentJSON(text))
			fields.Set(name+"-original", base64.RawURLEncoding.EncodeToString(data))
			fields.Set(name+"-original-id", schema.ID)
			fields.Set(name+"-original-message", schema.Message)
			fields.Set(name+"-digest", editDigest(fields.Get(name), data))
			return
		}
		if err != nil {
			fields.Set(name+"-note", err.Error())
		}
	}
	switch lines := bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n")); {
	case survivesForm(data):
		set("lines", string(data))
	case survivesForm(lines) && bytes.Count(data, []byte("\r")) == bytes.Count(data, []byte("\n")):
		set("crlf", string(lines))
	default:
		set("hex", hex.EncodeToString(data))
	}
}
