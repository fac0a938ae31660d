package schemas

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

// Choice selects a schema by Subject and Version, or by ID.
type Choice struct {
	Subject, Version string
	// ID is a schema id, or the GUID that the record's header names.
	ID string
	// Message is the full name of a Protobuf message. The default is the first.
	// NAME@HEX also gives the encoded message indexes, which are otherwise Java's.
	Message string
}

// format writes the payloads of one Avro schema, Protobuf message or JSON Schema.
type format interface {
	encode(*node) ([]byte, error)
	sample(*sampler)
}

// Encoder turns JSON into keys or values. It rejects what it cannot store exactly. It is not safe for concurrent use.
type Encoder struct {
	registry   *Registry
	key        schemaKey
	format     format
	protobuf   *protoSchema // or nil
	message    protoMessage
	unwritable error
}

// Encoder looks up a schema and compiles it.
func (r *Registry) Encoder(ctx context.Context, choice Choice) (*Encoder, error) {
	key, err := r.resolve(ctx, choice)
	if err != nil {
		return nil, err
	}
	e := r.cached(key)
	if e == nil || e.err != nil {
		e = new(entry)
		if err := r.load(ctx, key, e); err != nil {
			return nil, fmt.Errorf("schema %s: %w", key, err)
		}
		r.store(key, e)
	}
	encoder := &Encoder{registry: r, key: key, protobuf: e.protobuf, unwritable: e.unwritable}
	switch {
	case e.protobuf != nil:
		encoder.message, err = e.protobuf.choose(choice.Message)
		encoder.format = encoder.message
	case choice.Message != "":
		err = errors.New("only a Protobuf schema has messages to choose from")
	case e.avro != nil:
		encoder.format = e.avro
	default:
		encoder.format, err = r.loadJSONSchema(ctx, key)
	}
	if err != nil {
		return nil, err
	}
	return encoder, nil
}

func (r *Registry) resolve(ctx context.Context, choice Choice) (schemaKey, error) {
	switch {
	case choice.ID != "" && choice.Subject+choice.Version != "":
		return schemaKey{}, errors.New("choose a schema by subject and version or by id, not both")
	case choice.ID != "":
		return parseKey(choice.ID)
	case choice.Subject == "":
		return schemaKey{}, errors.New("a version or message needs a subject")
	}
	v, err := r.Version(ctx, choice.Subject, choice.Version)
	return schemaKey{id: v.ID}, err
}

// Encode converts JSON as Decode returns it. header is the record's KeyHeader or ValueHeader, or nil.
// Deserializers prefer it to a prefix, so it must name the same schema, and the result then has no prefix.
func (e *Encoder) Encode(ctx context.Context, text, header []byte) ([]byte, error) {
	if e.unwritable != nil {
		return nil, e.unwritable
	}
	select {
	case e.registry.encoding <- struct{}{}:
		defer func() { <-e.registry.encoding }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	value, err := parseJSON(text, outputBytesMax)
	if err != nil {
		return nil, err
	}
	payload, err := e.format.encode(value)
	switch {
	case err != nil:
		return nil, err
	case header == nil && e.key.id == 0:
		return nil, fmt.Errorf("schema %s needs the header that names it", e.key)
	case header == nil:
		return slices.Concat(binary.BigEndian.AppendUint32([]byte{0}, e.key.id), e.message.indexes, payload), nil
	case !e.namedBy(header):
		return nil, errors.New("the record's schema id header names another schema; remove the header")
	}
	return append([]byte{}, payload...), nil // never null
}

func (e *Encoder) namedBy(header []byte) bool {
	key, indexes := splitFrame(header)
	if key != e.key || e.protobuf == nil {
		return key == e.key
	}
	candidates, _ := e.protobuf.candidates(indexes)
	return slices.Contains(candidates, e.message.descriptor)
}

// Messages returns the first choices for Choice.Message.
func (e *Encoder) Messages() (names []string) {
	if e.protobuf != nil {
		size := 0
		for m := range e.protobuf.messages {
			if size += len(m.descriptor.FullName()); size > sampleBytesMax {
				break
			}
			names = append(names, string(m.descriptor.FullName()))
		}
	}
	return names
}

// Editable returns the result of Frame as JSON, with the schema that encodes it again. It fails if that would lose data.
func (r *Registry) Editable(ctx context.Context, data []byte) ([]byte, Choice, error) {
	key, payload := splitFrame(data)
	choice, decoder := Choice{ID: key.String()}, Decoder{Registry: r, Unbounded: true}
	text, _, err := decoder.Decode(ctx, data)
	if err != nil {
		return nil, choice, err
	}
	e := decoder.lookup(ctx, key)
	select {
	case r.encoding <- struct{}{}:
		defer func() { <-r.encoding }()
	case <-ctx.Done():
		return nil, choice, ctx.Err()
	}
	switch err = e.err; {
	case e.protobuf != nil:
		choice.Message, err = e.protobuf.editable(payload)
	case e.avro != nil && !encodesTo(e.avro, text, payload):
		if text, err = e.avro.read(avroReader{data: payload, nameBranches: true}); err == nil && !encodesTo(e.avro, text, payload) {
			err = errLossy
		}
	}
	return text, choice, err
}

var errLossy = errors.New("the record has data that its schema's JSON form omits or changes")

func encodesTo(f format, text, payload []byte) bool {
	value, err := parseJSON(text, outputBytesMax)
	if err != nil {
		return false
	}
	encoded, err := f.encode(value)
	return err == nil && bytes.Equal(encoded, payload)
}
