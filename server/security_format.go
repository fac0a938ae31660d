package server

// The format of ringlog.security. A section has a header with its version, a record, and a checksum. A reader of version 1
// takes the first section and ignores what follows. To that reader, any element means that the node has a record, which
// turns off securityPolicy.checkUnrecorded. The elements of version 2 must therefore never be in a section of version 1.

import (
	"fmt"
	"hash/crc32"
	"maps"
	"strings"
)

func securitySection(version int, record string) string {
	text := fmt.Sprintf("ringlog security %d\n%s\n", version, record)
	return fmt.Sprintf("%s%08x\n", text, crc32.ChecksumIEEE([]byte(text)))
}

// cutSecuritySection reports whether text starts with an intact section of that version.
func cutSecuritySection(text string, version int) (record securityRecord, rest string, ok bool) {
	_, body, _ := strings.Cut(text, "\n")
	line, _, _ := strings.Cut(body, "\n")
	if rest, ok = strings.CutPrefix(text, securitySection(version, line)); !ok {
		return nil, text, false
	}
	return parseSecurityRecord(splitList(line)), rest, true
}

func needsSecurityVersion2(name string, state protectionState) bool {
	return name == clientAnyLogin || isNote(name, state)
}

// encodeSecurityFile starts with a section of version 1 unless meta.FeatureSecurityNotes is finalized.
func encodeSecurityFile(record securityRecord, finalized bool) string {
	older := maps.Clone(record)
	maps.DeleteFunc(older, needsSecurityVersion2)
	switch {
	case len(older) == len(record):
		return securitySection(1, record.String())
	case finalized:
		return securitySection(2, record.String())
	}
	return securitySection(1, older.String()) + securitySection(2, record.String())
}

// decodeSecurityFile requires only the first section to be intact: an overwrite in place leaves the end of a longer file.
// An outdated second section does no harm, because copies of any age can be merged.
func decodeSecurityFile(text string) (record securityRecord, ok bool) {
	first, rest, hasFirst := cutSecuritySection(text, 1)
	second, _, hasSecond := cutSecuritySection(rest, 2)
	return latestOf(first, second), hasFirst || hasSecond
}
