package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/schemas"
)

// produceSchemas are the flags that encode keys and values with registered schemas.
type produceSchemas struct {
	registryURL string
	parts       [2]schemaPart // the key and the value
}

type schemaPart struct {
	schemas.Choice
	name, header string
	encoder      *schemas.Encoder // nil without a choice
}

func (s *produceSchemas) addFlags(flags *pflag.FlagSet) {
	s.parts = [2]schemaPart{{name: "key", header: schemas.KeyHeader}, {name: "value", header: schemas.ValueHeader}}
	flags.StringVar(&s.registryURL, "schema-registry", "", "`URL` of a schema registry, to encode JSON as Avro, Protobuf or JSON Schema records")
	for i := range s.parts {
		p := &s.parts[i]
		flags.StringVar(&p.Subject, p.name+"-subject", "", "`subject` whose schema encodes each "+p.name)
		flags.StringVar(&p.Version, p.name+"-version", "", "`version` of --"+p.name+"-subject (default latest)")
		flags.StringVar(&p.ID, p.name+"-schema-id", "", "`id` of a schema, instead of --"+p.name+"-subject")
		flags.StringVar(&p.Message, p.name+"-message", "", "`name` of the "+p.name+"'s Protobuf message (default the first)")
	}
}

// load looks up the chosen schemas.
func (s *produceSchemas) load(ctx context.Context, timeout time.Duration) error {
	var none schemas.Choice
	if s.parts[0].Choice == none && s.parts[1].Choice == none {
		if s.registryURL != "" {
			return usageErrorf("--schema-registry needs --value-subject, --key-subject or a schema id")
		}
		return nil
	}
	registry, err := schemas.New(s.registryURL)
	if err != nil {
		return usageErrorf("--schema-registry: %w", err)
	}
	registry.Timeout = timeout
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for i := range s.parts {
		if p := &s.parts[i]; p.Choice != none {
			switch p.encoder, err = registry.Encoder(ctx, p.Choice); {
			case errors.Is(err, schemas.ErrUnavailable):
				return &failure{exitUnreachable, err, "check --schema-registry"}
			case errors.Is(err, schemas.ErrNotFound):
				return &failure{exitNotFound, err, "register the schema first"}
			case err != nil:
				return fmt.Errorf("the %s's schema: %w", p.name, err)
			}
		}
	}
	return nil
}

func (s *produceSchemas) encodesKeys() bool   { return s.parts[0].encoder != nil }
func (s *produceSchemas) encodesValues() bool { return s.parts[1].encoder != nil }

// encode replaces the JSON in a record. A null key or value stays null.
func (s *produceSchemas) encode(record *kgo.Record) (err error) {
	for i, data := range [...]*[]byte{&record.Key, &record.Value} {
		p := &s.parts[i]
		if p.encoder == nil || *data == nil {
			continue
		}
		var header []byte
		for _, h := range record.Headers {
			if h.Key == p.header {
				header = h.Value
			}
		}
		if *data, err = p.encoder.Encode(context.Background(), *data, header); err != nil { // the only caller, so it never waits
			return fmt.Errorf("the %s does not fit its schema: %w", p.name, err)
		}
	}
	return nil
}
