package journal

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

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

// Rescue reads a frame that Resembles one although Skim rejects it. It corrects one flipped bit in the header and one in the
// table. With more damage neither is verified, so the result is fit for salvage but not for a replay. It refers to data;
// without a verified table its entries are single batches whose logs are unknown or a guess.
func Rescue(data []byte) (f Frame) {
	x := f.take(data)
	if header := withBitCorrected(data[:atHeaderCRC], binary.LittleEndian.Uint32(data[atHeaderCRC:])); header != nil {
		x = f.take(header)
	}
	body := data[headerBytes:min(len(data), frameBytesMax)]
	if x.sound() && x.dataBytes+x.tableBytes <= len(body) {
		if table := withBitCorrected(body[x.dataBytes:][:x.tableBytes], x.tableCRC); table != nil {
			if f.rows, _ = parseTable(table, x.entries, body[:x.dataBytes]); f.rows != nil {
				f.tabled = true
				return f
			}
		}
	}
	var table []byte
	f.rows, table = rowsAfter(body, x.dataBytes)
	// That length may be the corrupt field. The table then follows one of the batches.
	for rest := body; f.rows == nil; {
		var err error
		if _, rest, err = record.Next(rest); err != nil {
			break
		}
		f.rows, table = rowsAfter(body, len(body)-len(rest))
	}
	if f.tabled = f.rows != nil && crc32.Checksum(table, castagnoli) == x.tableCRC; f.tabled {
		return f
	}
	var rows []row
	for i, r := range f.rows {
		if corrected, _ := f.Intact(i); len(corrected) == len(r.data) {
			r.data = corrected
		}
		rows = append(rows, byBatch(r.entry.LogID, r.data, true)...)
	}
	if bounded := x.sound() && x.dataBytes <= len(body); f.rows == nil && bounded {
		rows = byBatch([16]byte{}, body[:x.dataBytes], true)
	} else if f.rows == nil { // a search would reach the next frame
		rows = byBatch([16]byte{}, body, false)
	}
	f.rows = rows
	return f
}

// Verified reports whether the table of the frame matches its checksum.
func (f *Frame) Verified() bool { return f.tabled }

// searchPassesMax bounds the checksum work of a search, as a multiple of its data. Records can look like batch headers.
const searchPassesMax = 8

// byBatch returns a row for each intact batch at the start of data. With search it also finds those after a corrupt one.
func byBatch(log [16]byte, data []byte, search bool) (rows []row) {
	for budget := searchPassesMax * len(data); len(data) >= record.HeaderBytes && budget > 0; {
		batch := intactBatchAt(data, &budget)
		if batch == nil && !search {
			break
		}
		if batch == nil {
			data = data[1:]
			continue
		}
		e := Entry{LogID: log, FirstOffset: batch.BaseOffset(), LastOffset: batch.LastOffset()}
		if !e.sound() { // the checksum of a batch omits its base offset
			e.FirstOffset, e.LastOffset = 0, 0
		}
		rows, data = append(rows, row{entry: e, data: batch, crc: crc32.Checksum(batch, castagnoli)}), data[len(batch):]
	}
	return rows
}

// intactBatchAt returns the batch at the start of data, which has room for a header, or nil. Its checksum is charged to budget.
func intactBatchAt(data []byte, budget *int) record.Batch {
	batch := record.Batch(data)
	size := batch.SizeBytes()
	if batch.Magic() != record.Magic || size < record.HeaderBytes || size > len(data) || batch.RecordCount() < 0 || batch.RecordCount()-1 > batch.LastOffsetDelta() {
		return nil
	}
	if *budget -= size; batch[:size].Check() != nil {
		return nil
	}
	return batch[:size:size]
}

// rowsAfter returns the table at body[dataBytes:], or nil if the rows there do not add up to exactly that much data.
func rowsAfter(body []byte, dataBytes int) (rows []row, table []byte) {
	if dataBytes <= 0 || dataBytes > len(body) {
		return nil, nil
	}
	c := rowCursor{rest: body[dataBytes:]}
	for data := body[:dataBytes]; len(data) > 0; {
		var r row
		length, crc := c.row(&r.entry)
		if c.bad || !r.entry.sound() || length < record.HeaderBytes || length > uint64(len(data)) {
			return nil, nil
		}
		r.crc, r.data, data = crc, data[:length:length], data[length:]
		rows = append(rows, r)
	}
	return rows, body[dataBytes : len(body)-len(c.rest)]
}
