package console

import (
	"context"
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strings"

	"ringlog/admin/schemas"
	"ringlog/admin/search"
	"ringlog/record"
)

const (
	columnsMax    = 8
	fieldRunesMax = 120
	// summaryBytesMax bounds a recordSummary.
	summaryBytesMax = 16 << 10
	// undecodedField stands for a field that the value may have.
	undecodedField = "(not decoded)"
)

// presenter matches and renders the records of one request.
type presenter struct {
	ctx       context.Context
	terms     searchTerms
	matcher   *search.Matcher
	paths     []search.Path
	limit     int
	multiline bool
	decoder   schemas.Decoder
}

func (c *Console) newPresenter(r *request, limit int, multiline bool) (p *presenter, err error) {
	terms, err := c.parseTerms(r)
	if err == nil {
		p, err = c.compile(r.ctx, terms, limit, multiline)
	}
	if err != nil {
		return nil, invalid("%v", err)
	}
	return p, nil
}

func (c *Console) compile(ctx context.Context, terms searchTerms, limit int, multiline bool) (p *presenter, err error) {
	if len(terms.Columns) > columnsMax {
		return nil, fmt.Errorf("choose at most %d columns", columnsMax)
	}
	p = &presenter{ctx: ctx, terms: terms, paths: make([]search.Path, len(terms.Columns)), limit: limit, multiline: multiline, decoder: schemas.Decoder{Registry: c.Registry}}
	for i, column := range terms.Columns {
		if p.paths[i], err = search.ParsePath(column); err != nil {
			return nil, err
		}
	}
	p.matcher, err = search.Compile(terms.Query, c.Registry)
	return p, err
}

// columnPattern ends at a comma outside quotes.
var columnPattern = regexp.MustCompile(`("(\\.|[^"])*"|[^,])+`)

func splitColumns(text string) (columns []string) {
	for _, column := range columnPattern.FindAllString(text, -1) {
		if column = strings.TrimSpace(column); column != "" {
			columns = append(columns, column)
		}
	}
	return columns
}

// recordSummary is the part of a row that depends on the whole key and value.
type recordSummary struct {
	Key   shown `json:"key"`
	Value shown `json:"value"`
	// Fields has the text of each column, or "".
	Fields []string `json:"fields,omitempty"`
}

func (s *recordSummary) bytes() (size int) {
	if s != nil {
		for _, text := range slices.Concat(s.Fields, s.Key.Pieces, s.Value.Pieces, []string{s.Key.Text, s.Key.Note, s.Value.Text, s.Value.Note}) {
			size += 16 + len(text)
		}
	}
	return size
}

// headerSource has the headers that the scan kept.
func (r *scannedRecord) headerSource() (source search.Record) {
	for _, h := range r.Headers {
		source.Headers = append(source.Headers, record.Header{Key: h[0].Data, Value: h[1].Data})
	}
	return source
}

func (p *presenter) summary(source search.Record, key, value excerpt) *recordSummary {
	decoded := decode(p.ctx, &p.decoder, source.SchemaHeader(search.ValuePart), value, p.terms.ValueFormat)
	s := &recordSummary{p.highlight(search.KeyPart, decode(p.ctx, &p.decoder, source.SchemaHeader(search.KeyPart), key, p.terms.KeyFormat), p.limit, p.multiline),
		p.highlight(search.ValuePart, decoded, p.limit, p.multiline), nil}
	for field := range p.fields(decoded) {
		short := fmt.Sprintf("%.*s", fieldRunesMax, field)
		if len(short) < len(field) {
			short += ellipsis
		}
		s.Fields = append(s.Fields, strings.Map(search.VisibleRune, short))
	}
	return s
}

// fields yields the text of each column.
func (p *presenter) fields(value decodedExcerpt) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, path := range p.paths { // one at a time, since each can be as large as the value
			found, err := []search.Field{{}}, value.err
			if value.IsJSON() {
				found, err = search.Extract(value.Data, path)
			}
			if err != nil || value.stored.cut() {
				found = []search.Field{{Text: undecodedField}}
			}
			if !yield(found[0].Text) {
				return
			}
		}
	}
}

type recordRow struct {
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
	// Timestamp is in Unix milliseconds.
	Timestamp int64 `json:"timestamp"`
	recordSummary
	Headers     []headerRow `json:"headers"`
	HeaderCount int         `json:"header_count"`
	Error       string      `json:"error,omitempty"`
	// Transaction is set where uncommitted records are included.
	Transaction txnOutcome `json:"transaction,omitempty"`
	// Late says that a list reached the record after older ones, because an open transaction held it back.
	Late bool `json:"-"`
}

type headerRow struct {
	Name  shown `json:"name"`
	Value shown `json:"value"`
}

func (p *presenter) row(partition int32, r *scannedRecord) recordRow {
	summary := r.Summary
	if summary == nil {
		summary = p.summary(r.headerSource(), r.Key, r.Value)
	}
	row := recordRow{partition, r.Offset, r.Timestamp, *summary, []headerRow{}, r.HeaderCount, r.Error, "", false}
	for _, h := range r.Headers {
		row.Headers = append(row.Headers, headerRow{p.highlight(search.HeaderNamePart, decode(p.ctx, nil, nil, h[0], search.Text), headerBytesMax, false),
			p.highlight(search.HeaderValuePart, decodeHeader(h[1]), headerBytesMax, false)})
	}
	return row
}

// decodeHeader does not guess binary formats, which a search does not decode in headers either.
func decodeHeader(e excerpt) decodedExcerpt {
	format := search.Auto
	if !search.IsText(wholeRunes(e.Data)) {
		format = search.Hex
	}
	return decode(context.Background(), nil, nil, e, format)
}

// Time is the record's timestamp as text.
func (r recordRow) Time() string { return formatMillis(r.Timestamp) }
