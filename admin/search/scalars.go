package search

import (
	"strconv"
	"strings"
	"time"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"ringlog/internal/base/jsonbytes"
)

// scalarBytesMax is the longest string that is parsed as a number or a time, which keeps parsing cheap.
const scalarBytesMax = 80

// parser returns nil for text that it does not accept.
type parser func(text string) ref.Val

// parsed returns v unchanged unless it is a string that parse accepts.
func parsed(v ref.Val, parse parser) ref.Val {
	if text, ok := v.(types.String); ok && len(text) <= scalarBytesMax {
		if result := parse(string(text)); result != nil {
			return result
		}
	}
	return v
}

// parsedLike parses a string as what can be combined with other.
func parsedLike(v, other ref.Val) ref.Val {
	switch other.(type) {
	case types.Int, types.Uint, types.Double:
		return parsed(v, parseNumber)
	case types.Timestamp, types.Duration:
		return parsed(v, parseTimeOrDuration)
	case types.Bool:
		return parsed(v, parseBool)
	}
	return v
}

// equalsOnlyText reports whether no value of another type can equal a string.
func equalsOnlyText(text types.String) bool {
	return isText(parsed(text, parseNumber)) && isText(parsed(text, parseBool)) && !resemblesDocument(text)
}

func parseBool(text string) ref.Val {
	if text != "true" && text != "false" {
		return nil
	}
	return types.Bool(text == "true")
}

// parseNumber accepts JSON's syntax, so a code such as "007" is no number.
func parseNumber(text string) ref.Val {
	if jsonbytes.NumberEnd([]byte(text), 0) != len(text) {
		return nil
	}
	return numberOf(text)
}

// numberOf converts a valid JSON number.
func numberOf(text string) ref.Val {
	if strings.IndexByte(text, '.') < 0 {
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return types.Int(n)
		}
		if n, err := strconv.ParseUint(text, 10, 64); err == nil {
			return types.Uint(n)
		}
	}
	f, _ := strconv.ParseFloat(text, 64) // out of range is infinite
	return types.Double(f)
}

func startsWithDate(text string) bool {
	return len(text) >= len(time.DateOnly) && text[4] == '-' && text[7] == '-'
}

func parseRFC3339(text string) ref.Val {
	if startsWithDate(text) {
		if at, err := time.Parse(time.RFC3339, text); err == nil {
			return types.Timestamp{Time: at.UTC()}
		}
	}
	return nil
}

// timeLayouts are the forms of ISO 8601 that serializers and databases write. Seconds may have a fraction.
var timeLayouts = []string{time.RFC3339, "2006-01-02T15:04:05", time.DateOnly, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07",
	"2006-01-02T15:04:05 Z07:00", "2006-01-02T15:04:05 Z0700", "2006-01-02T15:04Z07:00", "2006-01-02T15:04"}

// parseTime takes a time without a zone as UTC.
func parseTime(text string) ref.Val {
	if !startsWithDate(text) {
		return nil
	}
	text = strings.TrimSuffix(strings.ToUpper(text), " UTC")
	if date := len(time.DateOnly); len(text) > date && text[date] == ' ' {
		text = text[:date] + "T" + text[date+1:]
	}
	for _, layout := range timeLayouts {
		if at, err := time.Parse(layout, text); err == nil {
			return types.Timestamp{Time: at.UTC()}
		}
	}
	return nil
}

func parseTimeOrDuration(text string) ref.Val {
	if startsWithDate(text) {
		return parseTime(text)
	}
	if d, err := time.ParseDuration(text); err == nil {
		return types.Duration{Duration: d}
	}
	return nil
}

// asRFC3339 lets timestamp() accept what parseTime accepts.
func asRFC3339(v ref.Val) ref.Val {
	if isText(parsed(v, parseRFC3339)) {
		if at, ok := parsed(v, parseTime).(types.Timestamp); ok {
			return types.String(at.Format(time.RFC3339Nano))
		}
	}
	return notNull(v)
}

func isText(v ref.Val) bool { return v.Type() == types.StringType }

func isTime(v ref.Val) bool { return v.Type() == types.TimestampType || v.Type() == types.DurationType }

func isContainer(v ref.Val) bool { return v.Type() == types.MapType || v.Type() == types.ListType }

func isNumber(v ref.Val) bool {
	return v.Type() == types.IntType || v.Type() == types.UintType || v.Type() == types.DoubleType
}

func resemblesDocument(v ref.Val) bool {
	text, _ := v.(types.String)
	return text != "" && (text[0] == '{' || text[0] == '[')
}
