package main

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/schemas"
	"ringlog/admin/search"
	"ringlog/record"
	"ringlog/record/recordjson"
)

const searchHelp = `--search and --filter print only matching records, and --count counts those. A
group also commits the records that did not match; a queue cannot be filtered.
--schema-registry, --key-format and --value-format print decoded data, which
--json adds as key_decoded and value_decoded. If a record cannot be examined or
decoded, the exit code is 1, and a group or queue stops before that record.
A record on which --filter has a type error is no match, and gets a warning.`

// registryVariable is not the flag's default, which --help would print with its password. It also configures a broker,
// so it alone must not change the output of scripts in a broker's environment.
const registryVariable = "RINGLOG_SCHEMA_REGISTRY"

// undecodedWarningsMax is how many records get a warning of their own.
const undecodedWarningsMax = 10

type searchFlags struct {
	query       search.Query
	registryURL string
}

func (f *searchFlags) addSearchFlags(command *cobra.Command) {
	flags, formats := command.Flags(), strings.Join(search.Formats(), ", ")
	flags.StringVar(&f.query.Text, "search", "", "print only records with this `text` in the key, the value or a header, ignoring case")
	flags.StringVar(&f.query.Expression, "filter", "", "print only records that meet this CEL `expression` over key, value, headers, timestamp, partition and offset")
	flags.StringVar(&f.registryURL, "schema-registry", "", "`URL` of a schema registry, to decode Avro, Protobuf and JSON Schema records, or set "+registryVariable+" and --value-format auto")
	flags.StringVar((*string)(&f.query.KeyFormat), "key-format", "", "decode keys in this `format`: "+formats)
	flags.StringVar((*string)(&f.query.ValueFormat), "value-format", "", "decode values in this `format`: "+formats)
}

type searchState struct {
	matcher *search.Matcher
	// decodes says whether the key and the value are printed decoded.
	decodes [search.ValuePart + 1]bool
	headers []record.Header
	// unexamined records were left out, and undecoded ones printed as text or hex.
	unexamined, undecoded int64
	// typeErrors counts the records on which the filter failed, and firstTypeError describes one.
	typeErrors     int64
	firstTypeError string
	// halted is why the run ends before a record, which must not be committed or acknowledged.
	halted error
	// haltedByRecord says that the cause lies in that record, and not in an interrupt or an outage.
	haltedByRecord bool
}

func (c *consumeRun) prepareSearch() (err error) {
	if c.queue != "" && !c.query.Empty() {
		return &failure{exitUsage, errors.New("--search and --filter cannot be used with --queue: a hidden job would be lost or come back forever"),
			"search the topic without --queue, which leaves the jobs as they are"}
	}
	if c.query.Empty() && c.registryURL == "" && c.query.KeyFormat == "" && c.query.ValueFormat == "" {
		return nil
	}
	var registry *schemas.Registry
	if address := cmp.Or(c.registryURL, c.app.variable(registryVariable)); address != "" {
		if registry, err = schemas.New(address); err != nil {
			return usageErrorf("--schema-registry or %s: %w", registryVariable, err)
		}
		registry.Timeout = c.app.timeout
	} else if c.query.KeyFormat == search.Registry || c.query.ValueFormat == search.Registry {
		return usageErrorf("the format registry needs --schema-registry or %s", registryVariable)
	}
	if c.matcher, err = search.Compile(c.query, registry); err != nil {
		return usageErrorf("%w", err)
	}
	printsKey := c.app.json || c.keyDelimiter != "" || strings.Contains(strings.ToLower(c.format), "%k")
	c.decodes[search.KeyPart] = printsKey && (c.registryURL != "" || c.query.KeyFormat != "")
	c.decodes[search.ValuePart] = c.registryURL != "" || c.query.ValueFormat != ""
	return nil
}

// emit prints and counts a record if it matches. It returns only errors of the output; callers also check halted.
func (c *consumeRun) emit(ctx context.Context, r *kgo.Record) error {
	if !c.query.Empty() && !c.matches(ctx, r) {
		return nil
	}
	if c.decodes[search.KeyPart] || c.decodes[search.ValuePart] {
		return c.emitDecoded(ctx, r)
	}
	c.printed++
	return c.write(r)
}

// searched is valid until the next call.
func (c *consumeRun) searched(r *kgo.Record) search.Record {
	c.headers = c.headers[:0]
	for _, h := range r.Headers {
		c.headers = append(c.headers, record.Header{Key: []byte(h.Key), Value: h.Value})
	}
	return search.Record{Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(),
		Key: r.Key, Value: r.Value, Headers: c.headers}
}

func (c *consumeRun) matches(ctx context.Context, r *kgo.Record) bool {
	matched, err := c.matcher.Match(ctx, c.searched(r))
	if _, mistyped := errors.AsType[*search.TypeError](err); mistyped {
		c.countTypeError(r, err)
	} else if err != nil {
		c.reportRecord(ctx, r, err, &c.unexamined)
	}
	return matched
}

func (c *consumeRun) countTypeError(r *kgo.Record, cause error) {
	if c.typeErrors++; c.typeErrors > 1 {
		return
	}
	c.firstTypeError = locate(r, cause).Error()
	if c.until == "" { // the run may never end
		c.warnOfTypeErrors()
	}
}

// reportTypeErrors gives the final count, unless countTypeError has printed it already.
func (c *consumeRun) reportTypeErrors() {
	if c.typeErrors > 1 || c.typeErrors == 1 && c.until != "" {
		c.warnOfTypeErrors()
	}
}

// warnOfTypeErrors writes to standard error also with --json, because standard output holds only records.
func (c *consumeRun) warnOfTypeErrors() {
	warning := fmt.Sprintf("--filter had a type error on %s, so matches may be missing; the first is at %s", count(int(c.typeErrors), "record"), c.firstTypeError)
	if !c.app.json {
		fmt.Fprintf(c.app.errorOutput, "warning: %s\n", warning)
		return
	}
	encoder := json.NewEncoder(c.app.errorOutput)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(struct { // there is nowhere to report a failure
		Warning    string `json:"warning"`
		TypeErrors int64  `json:"type_errors"`
	}{warning, c.typeErrors})
}

func locate(r *kgo.Record, cause error) error {
	return fmt.Errorf("offset %d of %s, partition %d: %s", r.Offset, r.Topic, r.Partition, escapeControls(cause.Error()))
}

// decodedRecord is a line of --json. The stored key and value stay in it.
type decodedRecord struct {
	jsonRecord
	KeyDecoded   json.RawMessage `json:"key_decoded,omitempty"`
	ValueDecoded json.RawMessage `json:"value_decoded,omitempty"`
	KeyCRC       uint32          `json:"key_decoded_crc,omitempty"`
	ValueCRC     uint32          `json:"value_decoded_crc,omitempty"`
}

func (c *consumeRun) emitDecoded(ctx context.Context, r *kgo.Record) error {
	key, keyErr := c.render(ctx, r, search.KeyPart, r.Key)
	value, valueErr := c.render(ctx, r, search.ValuePart, r.Value)
	if err := cmp.Or(keyErr, valueErr); err != nil {
		if c.reportRecord(ctx, r, err, &c.undecoded); c.halted != nil {
			return nil
		}
	}
	if c.printed++; c.app.json {
		encoder := json.NewEncoder(c.output)
		encoder.SetEscapeHTML(false)
		return encoder.Encode(decodedRecord{toJSON(r), key, value, recordjson.DecodedChecksum(key), recordjson.DecodedChecksum(value)})
	}
	shown := *r
	shown.Key, shown.Value = key, value
	return c.write(&shown)
}

// render returns what to print for a key or value. With --json that is a JSON value, or nil if nothing was decoded.
func (c *consumeRun) render(ctx context.Context, r *kgo.Record, part search.Part, data []byte) (_ []byte, err error) {
	decoded := search.Decoded{Format: search.Text, Data: data}
	if c.decodes[part] {
		decoded, err = c.matcher.Decode(ctx, part, c.searched(r).SchemaHeader(part), data)
	}
	if decoded.Format == search.Hex {
		decoded.Data = hex.AppendEncode([]byte{}, data)
	}
	switch {
	case c.app.json && (err != nil || !c.decodes[part] || data == nil):
		return nil, err
	case c.app.json && !decoded.IsJSON():
		return json.Marshal(string(decoded.Data))
	}
	return decoded.Data, err
}

// reportRecord halts a group or queue, which would never return to the record. Otherwise it warns and counts.
func (c *consumeRun) reportRecord(ctx context.Context, r *kgo.Record, cause error, count *int64) {
	err := locate(r, cause)
	if ctx.Err() != nil || c.group != "" || c.queue != "" {
		c.halted = cmp.Or(ctx.Err(), err)
		c.haltedByRecord = ctx.Err() == nil && !errors.Is(cause, schemas.ErrUnavailable)
	} else if *count++; *count <= undecodedWarningsMax {
		fmt.Fprintf(c.app.errorOutput, "warning: %v\n", err)
	}
}

// searchFailure keeps a script from taking incomplete output for complete.
func (c *consumeRun) searchFailure() error {
	const hint = "check --schema-registry, --key-format and --value-format; the formats text and hex accept any data"
	switch interrupted := errors.Is(c.halted, context.Canceled); {
	case interrupted && c.hasEnd:
		return c.halted
	case c.halted != nil && !interrupted:
		return &failure{exitFailed, fmt.Errorf("stopped before %w", c.halted), hint}
	case c.unexamined > 0:
		return &failure{exitFailed, fmt.Errorf("%d of the records could not be examined, so matches may be missing", c.unexamined), hint}
	case c.undecoded > 0:
		return &failure{exitFailed, fmt.Errorf("%d of the printed records could not be decoded", c.undecoded), hint}
	}
	return nil
}
