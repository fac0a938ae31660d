package recordjson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
)

// DecodedChecksum returns the content of key_decoded_crc or value_decoded_crc for valid JSON. It is zero only for no
// text. It ignores what tools such as jq change in passing: white space, escapes, and 1 for 1.0.
func DecodedChecksum(text []byte) uint32 {
	if text == nil {
		return 0
	}
	sum, decoder := crc32.NewIEEE(), json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	for {
		token, err := decoder.Token()
		if err != nil {
			return max(sum.Sum32(), 1)
		}
		switch t := token.(type) {
		case string:
			fmt.Fprintf(sum, "%d:", len(t))
		case json.Number:
			if f, err := t.Float64(); err == nil && strings.ContainsAny(string(t), ".eE") {
				token = strconv.FormatFloat(f, 'f', -1, 64)
			}
		}
		fmt.Fprintln(sum, token)
	}
}

// checkDecoded rejects a decoded field whose author expects it to be produced: one that was edited, or that comes
// without the stored data.
func (m *members) checkDecoded(decoded, checksum field, stored []byte) error {
	text := m.content[decoded]
	if text == nil || string(text) == "null" && m.content[checksum] == nil {
		return nil
	}
	if sum, ok := wholeNumber(m.content[checksum]); ok && stored != nil && sum == int64(DecodedChecksum(text)) {
		return nil
	}
	return fmt.Errorf("%q was edited or stands alone, and cannot be produced; remove it and put the data into %q",
		fieldNames[decoded], strings.TrimSuffix(fieldNames[decoded], "_decoded"))
}
