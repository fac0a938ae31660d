package main

// --format takes the templates of rpk and of kcat. They differ in two verbs: %T is the length of the topic's name in rpk
// and the timestamp in kcat, and %K of a null key is 0 in rpk and -1 in kcat. A template that only kcat accepts prints
// what kcat prints. Any other has rpk's meaning, with a warning where kcat's might have been meant.

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

const formatHelp = `--format takes the templates of rpk and kcat: %t topic, %p partition, %o offset,
%k key, %v or %s value, %d timestamp in milliseconds, %h or %h{%k=%v } headers,
%v{hex}, %v{base64}, \n and \t. In a template that only kcat accepts, such as one
with %s, %T is the timestamp and %K of a null key is -1. Otherwise they are the
length of the topic's name and 0, as in rpk. With --json each record is an object
that produce --input json reads.`

// recordAppender appends a part of a record's output.
type recordAppender func([]byte, *kgo.Record) []byte

var (
	// kcatVerbs are those that rpk lacks or prints differently.
	kcatVerbs = map[string]recordAppender{
		"%T": func(b []byte, r *kgo.Record) []byte { return strconv.AppendInt(b, r.Timestamp.UnixMilli(), 10) },
		"%K": func(b []byte, r *kgo.Record) []byte { return strconv.AppendInt(b, nullableLength(r.Key), 10) },
		"%S": func(b []byte, r *kgo.Record) []byte { return strconv.AppendInt(b, nullableLength(r.Value), 10) },
		"%R": func(b []byte, r *kgo.Record) []byte {
			return binary.BigEndian.AppendUint32(b, uint32(nullableLength(r.Value)))
		},
		"%h": appendKcatHeaders,
	}
	kcatOnlyVerbs = []string{"%s", "%S", "%R", "%h"}
	commonVerbs   = []string{"%t", "%p", "%o", "%k", "%%", "%T", "%K"}
	// rpkSpelling replaces kcat's verbs for the value, also within %h{...}.
	rpkSpelling = strings.NewReplacer("%%", "%%", "%s", "%v", "%S", "%V")
)

func nullableLength(data []byte) int64 {
	if data == nil {
		return -1
	}
	return int64(len(data))
}

func appendKcatHeaders(b []byte, r *kgo.Record) []byte {
	for i, header := range r.Headers {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(append(b, header.Key...), '=')
		if header.Value == nil {
			b = append(b, "NULL"...)
		}
		b = append(b, header.Value...)
	}
	return b
}

// splitTemplate returns the verbs of a template, each with its braces, and the text between them.
func splitTemplate(template string) (parts []string) {
	for template != "" {
		length := strings.IndexByte(template, '%')
		if length < 0 {
			length = len(template)
		} else if length == 0 {
			length = verbLength(template)
		}
		parts, template = append(parts, template[:length]), template[length:]
	}
	return parts
}

// verbLength measures the verb at the start of text. The formatter reports one that is malformed.
func verbLength(text string) int {
	if len(text) < 3 || text[2] != '{' || strings.Contains("%{}", text[1:2]) {
		return min(2, len(text))
	}
	depth := 0
	for i := 2; i < len(text); i++ {
		switch text[i] {
		case '%':
			i++
		case '{':
			depth++
		case '}':
			depth--
		}
		if depth == 0 {
			return i + 1
		}
	}
	return len(text)
}

// templateSyntax says which tool's own verbs a template has.
type templateSyntax struct{ kcat, rpk bool }

func syntaxOf(parts []string) (syntax templateSyntax) {
	for _, part := range parts {
		if slices.Contains(kcatOnlyVerbs, part) {
			syntax.kcat = true
		} else if part[0] == '%' && !slices.Contains(commonVerbs, part) {
			syntax.rpk = true
		}
	}
	return syntax
}

// checkVerb rejects the verbs of rpk for which a record has no data.
func (f consumeFlags) checkVerb(verb string) error {
	switch {
	case len(verb) < 2 || verb[0] != '%':
	case strings.Contains("[|]", verb[1:2]):
		return usageErrorf("--format: %s is unsupported; ringlog topic describe shows the offsets of a partition", verb[:2])
	case !f.useKafka() && strings.Contains("exyaDA", verb[1:2]) && !strings.HasPrefix(verb, "%a{timestamp-type"):
		return usageErrorf("--format: %s needs --protocol kafka", verb[:2])
	}
	return nil
}

// compileTemplate returns the appenders of a template in order. It passes each run of rpk's verbs to one formatter,
// because a length can refer to a later verb.
func (f consumeFlags) compileTemplate(parts []string, kcatOnly bool) (appenders []recordAppender, err error) {
	var layout string
	endRun := func() error {
		formatter, err := kgo.NewRecordFormatter(layout)
		if err != nil {
			return usageErrorf("--format: %w", err)
		}
		appenders, layout = append(appenders, formatter.AppendRecord), ""
		return nil
	}
	for _, part := range parts {
		if err := f.checkVerb(part); err != nil {
			return nil, err
		}
		switch appender := kcatVerbs[part]; {
		case appender != nil && (kcatOnly || slices.Contains(kcatOnlyVerbs, part)):
			if err := endRun(); err != nil {
				return nil, err
			}
			appenders = append(appenders, appender)
		case strings.HasPrefix(part, "%d{"): // strftime has its own %s and %S
			layout += part
		default:
			layout += rpkSpelling.Replace(part)
		}
	}
	err = endRun()
	return appenders, err
}

// templateWriter returns the function that prints a record by the template of --format.
func (app *application) templateWriter(output *bufio.Writer, f consumeFlags) (func(*kgo.Record) error, error) {
	parts := splitTemplate(f.format)
	syntax := syntaxOf(parts)
	kcatOnly := syntax.kcat && !syntax.rpk
	appenders, err := f.compileTemplate(parts, kcatOnly)
	if err != nil {
		return nil, err
	}
	if !kcatOnly && slices.Contains(parts, "%T") {
		fmt.Fprintf(app.errorOutput, "warning: --format prints the length of the topic's name for %%T, as rpk does; kcat prints the timestamp\n"+
			"  use %%d for the timestamp, or %%T{ascii} for the length\n")
	}
	warnOfNullKey := syntax.kcat == syntax.rpk && slices.Contains(parts, "%K")
	return func(record *kgo.Record) error {
		if warnOfNullKey && record.Key == nil {
			warnOfNullKey = false
			fmt.Fprintf(app.errorOutput, "warning: --format prints 0 for %%K of a null key, as rpk does; kcat prints -1\n"+
				"  use %%K{ascii} to accept that, or --json to tell null from empty\n")
		}
		text := output.AvailableBuffer()
		for _, appender := range appenders {
			text = appender(text, record)
		}
		_, err := output.Write(text)
		return err
	}, nil
}
