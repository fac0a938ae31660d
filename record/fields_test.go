package record

import (
	"bytes"
	"slices"
	"testing"
)

// copyFields returns the records of batch as a FieldWriter writes them.
func copyFields(batch Batch) (Batch, error) {
	var r FieldReader
	var w FieldWriter
	defer r.Close()
	w.Reset(CodecNone, 0, 1<<20)
	for r.Reset(batch); r.Next(); {
		var pieces []FieldPiece
		var headers, size int
		err := r.Visit(func(p FieldPiece) {
			p.Bytes = bytes.Clone(p.Bytes)
			if pieces, size = append(pieces, p), size+p.EncodedBytes(); p.Field == FieldHeaderKey && p.At == 0 {
				headers++
			}
		})
		if err != nil {
			return nil, err
		}
		w.Begin(r.Timestamp, headers, size)
		for _, p := range pieces {
			w.Add(p)
		}
	}
	if r.Err() != nil {
		return nil, r.Err()
	}
	return w.Build()
}

// copyRecords is copyFields with a Reader and a Builder.
func copyRecords(batch Batch) (Batch, error) {
	var r Reader
	var b Builder
	defer r.Close()
	b.Reset(BuilderOptions{})
	for r.Reset(batch); r.Next(); {
		all, headers := make([]Header, r.Record().HeaderCount), r.Record().Headers()
		for i := range all {
			all[i], _ = headers.Next()
		}
		b.Append(r.Record().Timestamp, r.Record().Key, r.Record().Value, all...)
	}
	if r.Err() != nil {
		return nil, r.Err()
	}
	return b.Build()
}

func TestFieldsAgreeWithTheReaderOnMalformedBatches(t *testing.T) {
	var b Builder
	b.Reset(BuilderOptions{})
	b.AppendAt(2, 900, nil, []byte{}, Header{}, Header{Key: []byte("h"), Value: []byte{0}})
	b.AppendAt(7, NoTimestamp, []byte{0, 0}, nil)
	var payloads [][]byte
	sound := b.plain[HeaderBytes:]
	for at := range sound {
		payloads = append(payloads, sound[:at])
		for _, value := range []byte{0, 1, 2, 3, 0x7e, 0x80, 0x82, 0xff} {
			payloads = append(payloads, slices.Concat(sound[:at], []byte{value}, sound[at+1:]))
		}
	}
	for _, b.options.Codec = range []Codec{CodecNone, CodecGzip, CodecSnappy, CodecLZ4, CodecZstd} {
		for _, payload := range payloads {
			b.plain = slices.Concat(b.plain[:HeaderBytes], payload)
			batch, err := b.Build()
			if err != nil {
				t.Fatal(err)
			}
			want, wantErr := copyRecords(batch)
			if got, err := copyFields(batch); !bytes.Equal(got, want) || (err == nil) != (wantErr == nil) {
				t.Fatalf("%v %x: got %x, %v; want %x, %v", b.options.Codec, payload, []byte(got), err, []byte(want), wantErr)
			}
		}
	}
}

func TestClosedFieldReaderHasNoRecords(t *testing.T) {
	var r FieldReader
	if r.Close(); r.Next() || r.Err() != nil {
		t.Errorf("got a record or %v", r.Err())
	}
}
