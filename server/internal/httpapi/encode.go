package httpapi

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"unicode/utf8"

	"ringlog/extension"
)

const base64Suffix = "_base64"

// appendRecord writes a record on one line. Fields that are not UTF-8, or all if binary is set, are base64.
func appendRecord(dst []byte, r *extension.Record, binary bool) []byte {
	dst = strconv.AppendInt(append(dst, `{"offset":`...), r.Offset, 10)
	dst = appendField(append(dst, ','), "key", r.Key, binary)
	dst = appendField(append(dst, ','), "value", r.Value, binary)
	dst = strconv.AppendInt(append(dst, `,"timestamp":`...), r.Timestamp.UnixMilli(), 10)
	separator := `,"headers":[{`
	for _, h := range r.Headers {
		dst = appendField(append(dst, separator...), "key", h.Key, false)
		dst, separator = appendField(append(dst, ','), "value", h.Value, binary), "},{"
	}
	if len(r.Headers) > 0 {
		dst = append(dst, "}]"...)
	}
	return append(dst, '}')
}

func appendField(dst []byte, name string, content []byte, binary bool) []byte {
	dst = append(append(dst, '"'), name...)
	if binary = binary || !utf8.Valid(content); binary {
		dst = append(dst, base64Suffix...)
	}
	switch dst = append(dst, `":`...); {
	case content == nil:
		return append(dst, "null"...)
	case binary:
		return append(base64.StdEncoding.AppendEncode(append(dst, '"'), content), '"')
	}
	for dst = append(dst, '"'); ; content = content[1:] {
		n := plainPrefix(content)
		if dst, content = append(dst, content[:n]...), content[n:]; len(content) == 0 {
			return append(dst, '"')
		}
		switch c := content[0]; c {
		case '"', '\\':
			dst = append(dst, '\\', c)
		case '\n':
			dst = append(dst, `\n`...)
		default:
			dst = fmt.Appendf(dst, `\u%04x`, c)
		}
	}
}
