package console

import (
	"strconv"
	"strings"

	"ringlog/admin/search"
)

// RecordFormats are the choices other than auto.
func (*screen) RecordFormats() []string { return search.Formats()[1:] }

// RecordLink leads to a record's page with the same formats and highlights.
func (s *screen) RecordLink(partition int32, offset int64) string {
	pairs := []any{"partition", partition, "offset", offset}
	for _, name := range []string{"topic", "format", "key_format", "value_format", "q", "key", "value", "header"} {
		pairs = append(pairs, name, s.Param(name))
	}
	return link("record", pairs...)
}

// Export returns the address of a file with all matches of this search.
func (s *screen) Export(format, partial string) string {
	const name = "records-export"
	return withParameters(apiPrefix+name, parametersByPage[name].load.Select(s.shared()), "as", format, "partial", partial)
}

// consumeCommand prints the records of a search, oldest first. It is empty for the filters that consume lacks.
func consumeCommand(r *request, l *recordList, t *searchTerms) commandLine {
	if len(t.Key)+len(t.Value)+len(t.HeaderName)+len(t.HeaderValue) > 0 {
		return ""
	}
	var partitions []string
	for p := l.Selected.First; p <= l.Selected.Last && r.text("partition") != ""; p++ {
		partitions = append(partitions, strconv.Itoa(int(p)))
	}
	line := cli("consume").option("--partition", strings.Join(partitions, ","))
	if r.flag("tail") {
		line = line.with("--from", "end")
	} else {
		line = line.when(!l.Backward, "--from", r.text("from")).with("--until", "end")
	}
	line = line.when(!r.committedOnly(), "--isolation", "read_uncommitted").option("--search", t.Text).option("--filter", t.Expression).
		option("--key-format", string(t.KeyFormat)).option("--value-format", string(t.ValueFormat))
	if t.Registry { // its URL may hold a password
		line += ` --schema-registry "$REGISTRY_URL"`
	}
	return line.operands(l.Topic)
}
