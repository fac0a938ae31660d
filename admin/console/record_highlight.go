package console

import (
	"strings"
	"unicode/utf8"

	"ringlog/admin/search"
)

const (
	ellipsis = "…"
	// A preview whose first match starts after visibleBytes begins leadBytes before it instead.
	visibleBytes, leadBytes = 80, 24
	// highlightedBytesMax of a text are searched for that match, in overlapping steps.
	highlightedBytesMax, highlightStepBytes = 2 << 20, 32 << 10
	previewMarksMax                         = 32
)

// highlight renders a part of a record and marks the matches of the search.
func (p *presenter) highlight(part search.Part, d decodedExcerpt, limit int, multiline bool) shown {
	s := d.render(limit, multiline)
	if p.terms.Text == "" && len(p.terms.Key)+len(p.terms.Value)+len(p.terms.HeaderValue) == 0 {
		return s
	}
	if multiline {
		s.Pieces = splitAt(s.Text, p.matcher.Ranges(part, s.Text, d.Format), 0)
		return s
	}
	whole := d.render(highlightedBytesMax, false)
	for at := 0; at < len(whole.Text) && s.Pieces == nil; at += highlightStepBytes {
		from := runeStart(whole.Text, at)
		ranges := p.matcher.Ranges(part, whole.Text[from:runeStart(whole.Text, at+highlightStepBytes+search.QueryBytesMax)], d.Format)
		if len(ranges) == 0 {
			continue
		}
		start := 0
		if first := from + ranges[0].Start; first > visibleBytes {
			start = runeStart(whole.Text, first-leadBytes)
		}
		end := runeStart(whole.Text, start+limit)
		s.Pieces = splitAt(strings.Clone(whole.Text[start:end]), ranges[:min(len(ranges), previewMarksMax)], from-start)
		if start > 0 {
			s.Pieces[0] = ellipsis + s.Pieces[0]
		}
		if end < len(whole.Text) || whole.Truncated {
			s.Pieces[len(s.Pieces)-1] += ellipsis
		}
	}
	return s
}

// runeStart returns the start of the character at a position, or the end of the text.
func runeStart(text string, at int) int {
	for at > 0 && at < len(text) && !utf8.RuneStart(text[at]) {
		at--
	}
	return min(at, len(text))
}

// splitAt returns shown.Pieces for ranges that are moved by shift.
func splitAt(text string, ranges []search.Range, shift int) (pieces []string) {
	if len(ranges) == 0 {
		return nil
	}
	at := 0
	for _, r := range ranges {
		if start, end := r.Start+shift, min(r.End+shift, len(text)); start < end {
			pieces, at = append(pieces, text[at:start], text[start:end]), end
		}
	}
	return append(pieces, text[at:])
}
