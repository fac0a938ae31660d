package httpapi

// A cursor is the text OFFSET:TOPICID.EPOCH, which carries an offset with its lineage. Clients treat it as opaque.

import (
	"strconv"
	"strings"

	"ringlog/extension"
)

// parseOffset reports whether text is a number, earliest or latest.
func parseOffset(text string) (offset int64, ok bool) {
	switch text {
	case "earliest":
		return extension.Earliest, true
	case "latest":
		return extension.Latest, true
	}
	n, err := strconv.ParseUint(text, 10, 63)
	return int64(n), err == nil
}

// parseCursor also takes what parseOffset does.
func parseCursor(name, text string) (offset int64, lineage extension.Lineage, err error) {
	before, after, hasLineage := strings.Cut(text, ":")
	offset, ok := parseOffset(before)
	if hasLineage {
		id, digits, _ := strings.Cut(after, ".")
		epoch, failure := strconv.ParseUint(digits, 10, 31)
		lineage, ok = extension.Lineage{TopicID: id, Epoch: int32(epoch)}, ok && offset >= 0 && id != "" && failure == nil
	}
	if !ok {
		err = invalid("%s: %.64q is not a cursor from a response, an offset, earliest or latest", name, text)
	}
	return offset, lineage, err
}

func formatCursor(c extension.Cursor) string {
	switch {
	case c.Offset < 0:
		return "earliest"
	case c.Offset == 0: // no record precedes it, in whichever topic has the name
		return "0"
	}
	return strconv.FormatInt(c.Offset, 10) + cursorSuffix(c.Lineage)
}

// cursorSuffix returns what follows the offset in a cursor.
func cursorSuffix(l extension.Lineage) string {
	return ":" + l.TopicID + "." + strconv.Itoa(int(l.Epoch))
}
