package record

// parsePlainRecord is the fast path of parseRecord, for a valid record without headers whose varints take at
// most two bytes. For any other it returns false.
func parsePlainRecord(body []byte, r *Record) bool {
	timestamp, at := varintAt(body, 1)
	offset, at := varintAt(body, at)
	keyBytes, keyAt := varintAt(body, at)
	keyEnd := keyAt + max(keyBytes, 0)
	valueBytes, valueAt := varintAt(body, keyEnd)
	valueEnd := valueAt + max(valueBytes, 0)
	if valueEnd != len(body)-1 || body[valueEnd] != 0 {
		return false
	}
	r.Attributes, r.TimestampDelta, r.OffsetDelta = int8(body[0]), int64(timestamp), int32(offset)
	r.Key, r.Value, r.HeaderCount, r.headers = nil, nil, 0, body[len(body):]
	if keyBytes >= 0 {
		r.Key = body[keyAt:keyEnd:keyEnd]
	}
	if valueBytes >= 0 {
		r.Value = body[valueAt:valueEnd:valueEnd]
	}
	return true
}

// varintAt decodes a varint of one or two bytes that starts before the last byte of b. Otherwise next is len(b).
func varintAt(b []byte, at int) (value, next int) {
	if at+1 >= len(b) {
		return 0, len(b)
	}
	u := int(b[at])
	if u >= 0x80 {
		at++
		if u += int(b[at])<<7 - 0x80; u >= 1<<14 {
			return 0, len(b)
		}
	}
	return u>>1 ^ -(u & 1), at + 1
}
