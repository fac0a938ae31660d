package console

import (
	"fmt"
	"html/template"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// unknown stands for a figure that is not known.
const unknown = "–"

var functions = template.FuncMap{
	"notices": problemNotices, "link": link, "name": printable, "join": strings.Join, "split": strings.Split, "ids": formatIDs, "clock": formatTime, "plural": plural[int],
	"asset":    func(name string) string { return uiPrefix + "assets/" + name + "?" + assetsVersion() },
	"offset":   func(offset int64) int64 { return offset }, // dereferences
	"odd":      func(n int) bool { return n%2 == 1 },
	"add":      func(a, b int) int { return a + b },
	"list":     func(values ...any) []any { return values },
	"count":    formatCount,
	"bytes":    figure(formatBytes),
	"byteRate": figure(formatByteRate),
	"rate":     figure(formatRate),
	"number":   figure(formatNumber),
	"seconds":  figure(formatSeconds),
	"percent":  figure(formatPercent),
	"trend":    figure(formatTrend),
	"until":    func(at time.Time) string { return formatSeconds(max(0, time.Until(at).Seconds())) },
	"since":    func(at time.Time) string { return formatSeconds(max(0, time.Since(at).Seconds())) },
	"width":    func(share float64) string { return fmt.Sprintf("%.1f%%", 100*min(max(share, 0), 1)) },
}

// figure adapts a format to what templates pass: any number, or a pointer to one that is nil if it is not known.
func figure(format func(float64) string) func(any) string {
	return func(value any) string {
		switch v := reflect.Indirect(reflect.ValueOf(value)); {
		case v.CanInt():
			return format(float64(v.Int()))
		case v.CanFloat():
			return format(v.Float())
		}
		return unknown
	}
}

// formatCount prints an integer exactly, with thousands separators.
func formatCount(value any) string {
	v := reflect.Indirect(reflect.ValueOf(value))
	if !v.CanInt() {
		return unknown
	}
	text := strconv.FormatInt(v.Int(), 10)
	for i := len(text) - 3; i > 0 && text[i-1] != '-'; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

func plural[T int | int64](count T, noun string) string {
	if count != 1 {
		noun += "s"
	}
	return formatCount(count) + " " + noun
}

// significant prints up to three significant digits, and at most two decimals.
func significant(value float64) string {
	scale := 100.0
	if size := math.Abs(value); size >= 100 {
		scale = 1
	} else if size >= 10 {
		scale = 10
	}
	return strconv.FormatFloat(math.Round(value*scale)/scale+0, 'f', -1, 64)
}

// scaled returns a value's digits and its decimal prefix.
func scaled(value float64) (digits, prefix string) {
	prefixes := []string{"", "k", "M", "G", "T", "P", "E"}
	for ; math.Abs(value) >= 999.5 && len(prefixes) > 1; prefixes = prefixes[1:] {
		value /= 1000
	}
	return significant(value), prefixes[0]
}

func formatNumber(value float64) string {
	digits, prefix := scaled(value)
	return digits + prefix
}

func formatBytes(value float64) string {
	digits, prefix := scaled(value)
	return digits + " " + prefix + "B"
}

func formatByteRate(value float64) string { return formatBytes(value) + "/s" }
func formatRate(value float64) string     { return formatNumber(value) + "/s" }
func formatPercent(share float64) string  { return significant(math.Round(1000*share)/10) + "%" }

func formatTrend(perSecond float64) string {
	switch {
	case perSecond >= 0.005:
		return "+" + formatRate(perSecond)
	case perSecond <= -0.005:
		return "−" + formatRate(-perSecond)
	}
	return "steady"
}

func formatSeconds(value float64) string {
	switch {
	case value <= 0:
		return "0 s"
	case value < 0.0009995:
		return significant(value*1e6) + " µs"
	case value < 0.9995:
		return significant(value*1e3) + " ms"
	case value < 120:
		return significant(math.Round(value*10)/10) + " s"
	case value < 2*3600:
		return significant(math.Round(value/6)/10) + " min"
	case value < 2*86400:
		return significant(math.Round(value/360)/10) + " h"
	}
	return significant(math.Round(value/8640)/10) + " d"
}

func formatTime(at time.Time) string { return at.UTC().Format("2006-01-02 15:04:05.000") }

func formatIDs(ids []int32) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ", ")
}

// printable shortens a name that a client chose, and quotes it if it has invisible characters or is not UTF-8.
func printable(name string) string {
	const bytesMax = 249
	if !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) }) {
		name = strconv.Quote(name)
	}
	if len(name) > bytesMax {
		return strings.ToValidUTF8(name[:bytesMax], "") + "…"
	}
	return name
}

// formatMillis prints a record's timestamp, which is negative if it has none.
func formatMillis(millis int64) string {
	if millis < 0 {
		return unknown
	}
	return formatTime(time.UnixMilli(millis))
}
