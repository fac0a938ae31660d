package console

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"

	"ringlog/admin/schemas"
	"ringlog/extension"
	"ringlog/meta"
	"ringlog/record"
)

// draft is the record of the produce form, before any schema is applied.
type draft struct {
	key, value draftPart
	headers    []record.Header
}

func (r *request) draft() (*draft, error) {
	key, badKey := readPart(r.form, "key")
	value, badValue := readPart(r.form, "value")
	headers, badHeaders := r.draftHeaders()
	if err := cmp.Or(badKey, badValue, badHeaders); err != nil {
		return nil, err
	}
	if len(key.data) == 0 && !key.unedited && !r.flag("empty-key") {
		key = draftPart{}
	}
	if r.flag("tombstone") {
		if len(value.data) > 0 {
			return nil, invalid("a tombstone has no value")
		}
		value = draftPart{}
	}
	return &draft{key, value, headers}, nil
}

// produce appends one record with acks=all.
func (c *Console) produce(r *request) (*outcome, error) {
	name, badName := r.topicName()
	d, badRecord := r.draft()
	if err := cmp.Or(badName, badRecord); err != nil {
		return nil, err
	}
	partition, err := r.integer(r.partitionParameter(d), int64(extension.AnyPartition), 0, math.MaxInt32)
	if err != nil {
		return nil, err
	}
	key, badKey := c.encodePart(r, name, d.key, d.headers)
	value, badValue := c.encodePart(r, name, d.value, d.headers)
	if err := cmp.Or(badKey, badValue); err != nil {
		return nil, err
	}
	at, err := c.operator(r).Produce(r.ctx, name, int32(partition), extension.Record{Key: key, Value: value, Headers: d.headers})
	if errors.Is(err, extension.ErrUnavailable) || errors.Is(err, extension.ErrStorage) {
		return nil, fmt.Errorf("the record was not acknowledged, and may or may not be stored: %w", err)
	}
	next := link("produce", "topic", name)
	if r.Allows(meta.OpRead, meta.ACLTopic, name) {
		next = link("record", "topic", name, "partition", at.Partition, "offset", at.Offset)
	}
	return &outcome{Topic: name, Partition: &at.Partition, Offset: &at.Offset, next: next}, err
}

// encodePart applies the chosen schema, if any. It authorizes first, because errors reveal the schema's fields.
func (c *Console) encodePart(r *request, topic string, p draftPart, headers []record.Header) ([]byte, error) {
	var err error
	switch {
	case p.schema == schemas.Choice{}:
		return p.data, nil
	case !r.Allows(meta.OpWrite, meta.ACLTopic, topic):
		err = r.Explain(r.AuthorizeChange(meta.OpWrite, meta.ACLTopic, topic), meta.OpWrite, meta.ACLTopic, topic)
	case p.schema.ID != "": // with Write and Read, a user can have a record with any id decoded anyway
		err = r.require(meta.OpRead, meta.ACLTopic, topic)
	default:
		err = r.requireSubject(p.schema.Subject)
	}
	if err = cmp.Or(err, c.requireRegistry()); err != nil {
		return nil, err
	}
	encoder, err := c.Registry.Encoder(r.ctx, p.schema)
	if err != nil {
		return nil, registryFailure(err)
	}
	data, err := encoder.Encode(r.ctx, p.data, schemaHeader(headers, p.name))
	if r.ctx.Err() != nil {
		return nil, fmt.Errorf("encoding the %s: %w", p.name, r.ctx.Err())
	} else if err != nil {
		return nil, invalid("the %s does not fit its schema: %v", p.name, err)
	}
	return data, nil
}

// produceCommand is empty while the form is invalid. The registry's URL is a variable, because it can hold a password.
func produceCommand(r *request) commandLine {
	d, err := r.draft()
	if err != nil {
		return ""
	}
	command, line := cli("produce", "--input", "json").option("--partition", r.text(r.partitionParameter(d))), inputObject{}
	if d.key.schema != (schemas.Choice{}) || d.value.schema != (schemas.Choice{}) {
		command += ` --schema-registry "$SCHEMA_REGISTRY_URL"`
	}
	line.set("value", nil)
	for _, p := range []draftPart{d.key, d.value} {
		flag := "--" + p.name
		command = command.option(flag+"-subject", p.schema.Subject).option(flag+"-version", p.schema.Version).option(flag+"-schema-id", p.schema.ID).option(flag+"-message", p.schema.Message)
		if p.schema != (schemas.Choice{}) && json.Valid(p.data) && p.data[0] == '{' {
			line[p.name] = p.data
		} else if p.data != nil {
			line.set(p.name, p.data)
		}
	}
	if len(d.headers) > 0 {
		line["headers"] = json.RawMessage(headersAsJSON(d.headers))
	}
	return command.operands(r.text("topic")).input(string(plainJSON(line)))
}
