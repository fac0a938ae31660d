package console

import (
	"cmp"
	"errors"
	"fmt"

	"ringlog/admin/recordline"
	"ringlog/admin/schemas"
	"ringlog/admin/search"
	"ringlog/record"
)

const reasonRunesMax = 300

// searchTerms say which records a request selects, and how it decodes them.
type searchTerms struct {
	search.Query
	Columns []string `json:",omitempty"`
	// Registry says that the console's broker has a schema registry.
	Registry bool `json:",omitempty"`
}

func (c *Console) parseTerms(r *request) (searchTerms, error) {
	name, value, _ := recordline.CutHeader(r.text("header"))
	keyFormat, badKey := search.ParseFormat(cmp.Or(r.text("key_format"), r.text("format")))
	valueFormat, badValue := search.ParseFormat(cmp.Or(r.text("value_format"), r.text("format")))
	return searchTerms{search.Query{Text: r.text("q"), Expression: r.text("filter"), Key: []byte(r.form.Get("key")), Value: []byte(r.form.Get("value")),
		HeaderName: []byte(name), HeaderValue: []byte(value), KeyFormat: keyFormat, ValueFormat: valueFormat}, splitColumns(r.text("columns")), c.Registry != nil}, cmp.Or(badKey, badValue)
}

// forLeaders returns nil if the leaders have nothing to decode.
func (t *searchTerms) forLeaders() *searchTerms {
	if t.Empty() && len(t.Columns) == 0 {
		return nil
	}
	return t
}

// selective reports whether the scan leaves out some records.
func (q *scanRequest) selective() bool {
	return !q.Filter.empty() || q.Search != nil && !q.Search.Empty()
}

// askLeader sends a scan to a leader. One that decodes records or returns whole headers has its own method.
func (c *Console) askLeader(r *request, leader int32, q scanRequest) ([]scanResult, error) {
	if q.Search == nil && !q.WholeHeaders {
		return ask(r, c.scanQuery, leader, q)
	}
	return ask(r, c.searchQuery, leader, q)
}

func (p *presenter) examine(partition int32, r *record.Record) (finding, error) {
	matches, err := p.matcher.Match(p.ctx, search.Stored(partition, r))
	switch _, mistyped := errors.AsType[*search.TypeError](err); {
	case err != nil && p.ctx.Err() != nil:
		return finding{}, fmt.Errorf("examining offset %d: %w", r.Offset, err)
	case p.terms.Registry && p.decoder.Registry == nil && (!matches || p.terms.Expression != "") &&
		(needsSchema(r.Key, p.terms.KeyFormat) || needsSchema(r.Value, p.terms.ValueFormat)):
		return finding{unexamined: fmt.Sprintf("the leader of partition %d lacks the schema-registry setting", partition)}, nil
	case mistyped:
		return finding{typeError: reasonAt(partition, r.Offset, err)}, nil
	case err != nil:
		return finding{unexamined: reasonAt(partition, r.Offset, err)}, nil
	}
	return finding{matches: matches}, nil
}

func reasonAt(partition int32, offset int64, cause error) string {
	return fmt.Sprintf("partition %d, offset %d: %.*s", partition, offset, reasonRunesMax, cause)
}

func needsSchema(data []byte, format search.Format) bool {
	_, framed := schemas.ID(data)
	return framed && (format == search.Auto || format == search.JSON || format == search.Registry)
}

// summarize runs on the leader, which alone has all of a large record.
func (p *presenter) summarize(r *record.Record) *recordSummary {
	return p.summary(search.Stored(0, r), excerpt{r.Key, len(r.Key)}, excerpt{r.Value, len(r.Value)})
}
