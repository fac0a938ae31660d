package journal

import (
	"bytes"
	"encoding/binary"

	"ringlog/record"
)

// Resembles reports whether a frame of this store began at data, however corrupt it is now. Either half of the secret is proof.
func Resembles(data []byte, store [16]byte) bool {
	if len(data) < headerBytes {
		return false
	}
	for _, at := range [...]int{0, 8} {
		if half := store[at : at+8]; binary.LittleEndian.Uint64(half) != 0 && bytes.Equal(data[atStore+at:][:8], half) {
			return true
		}
	}
	return false
}

// Rescue reads a frame that Resembles one although Skim rejects it. Neither the header nor the rows are verified, so the
// result is fit for salvage but not for a replay. It refers to data, and has no entries if no table is found.
func Rescue(data []byte) (f Frame) {
	x := f.take(data)
	body := data[headerBytes:min(len(data), FrameBytesMax)]
	if x.sound() && x.dataBytes+x.tableBytes <= len(body) {
		if table := withBitCorrected(body[x.dataBytes:][:x.tableBytes], x.tableCRC); table != nil {
			if f.rows, _ = parseTable(table, x.entries, body[:x.dataBytes]); f.rows != nil {
				return f
			}
		}
	}
	if f.rows = rowsAfter(body, x.dataBytes); f.rows != nil {
		return f
	}
	// That length may be the corrupt field. The table then follows one of the batches.
	for rest := body; f.rows == nil; {
		var err error
		if _, rest, err = record.Next(rest); err != nil {
			break
		}
		f.rows = rowsAfter(body, len(body)-len(rest))
	}
	return f
}

// rowsAfter returns the table at body[dataBytes:], or nil if the rows there do not add up to exactly that much data.
func rowsAfter(body []byte, dataBytes int) (rows []row) {
	if dataBytes <= 0 || dataBytes > len(body) {
		return nil
	}
	c := rowCursor{rest: body[dataBytes:]}
	for data := body[:dataBytes]; len(data) > 0; {
		var r row
		length, crc := c.row(&r.entry)
		if c.bad || !r.entry.sound() || length < record.HeaderBytes || length > uint64(len(data)) {
			return nil
		}
		r.crc, r.data, data = crc, data[:length:length], data[length:]
		rows = append(rows, r)
	}
	return rows
}
