package native

import (
	"slices"

	"ringlog/broker"
	wire "ringlog/internal/nativewire"
)

// recordsPush is a Records frame whose batches stay in the engine's memory. It implements frontend.Loan,
// so a client that stops reading does not pin that memory.
type recordsPush struct {
	fetch   *broker.Fetch
	codec   wire.Codec
	section wire.Section
	header  [wire.HeaderBytes]byte
	encoded []byte // section headers
	parts   [][]byte
	slices  []lentSlice
	// restored receives the result of the disk read in progress; nil if there is none.
	restored chan error
}

// lentSlice says that parts[at] is fetch.Parts[part].Batches[slice].
type lentSlice struct{ at, part, slice int }

// encode fills parts and returns the size of the frame's body.
func (r *recordsPush) encode(sub *subscription) (bytes int) {
	r.parts, r.encoded, r.slices = append(r.parts[:0], r.header[:]), r.encoded[:0], r.slices[:0]
	for i := range r.fetch.Parts {
		part := &r.fetch.Parts[i]
		if part.Bytes == 0 && part.Err == nil {
			continue
		}
		r.section = wire.Section{Index: sub.cursorOfPart(i).index, Code: codeOf(part.Err), HighWatermark: part.HighWatermark, Bytes: int32(part.Bytes)}
		for _, a := range part.Aborted {
			r.section.Aborted = append(r.section.Aborted, wire.Aborted{ProducerID: a.ProducerID, FirstOffset: a.First})
		}
		start := len(r.encoded)
		r.encoded = r.codec.Append(r.encoded, &r.section)
		r.parts = append(r.parts, r.encoded[start:])
		for j, batches := range part.Batches {
			r.slices = append(r.slices, lentSlice{len(r.parts), i, j})
			r.parts = append(r.parts, batches)
		}
		bytes += part.Bytes
	}
	bytes += len(r.encoded)
	wire.Header{Length: wire.HeaderBytes + bytes, Kind: wire.KindRecords, ID: sub.id}.Put(r.header[:])
	return bytes
}

// unwritten returns the lent slices from parts[first] on.
func (r *recordsPush) unwritten(first int) []lentSlice {
	i, _ := slices.BinarySearchFunc(r.slices, first, func(s lentSlice, at int) int { return s.at - at })
	return r.slices[i:]
}

// Return implements frontend.Loan.
func (r *recordsPush) Return(first int) {
	if rest := r.unwritten(first); len(rest) > 0 {
		r.fetch.Return(rest[0].part, rest[0].slice)
	} else if n := len(r.slices); n > 0 {
		r.fetch.Return(r.slices[n-1].part, r.slices[n-1].slice+1)
	}
}

// Lend implements frontend.Loan.
func (r *recordsPush) Lend(first, bytesMax int, ready func()) (count int, err error) {
	if r.restored != nil {
		if len(r.restored) == 0 {
			return 0, nil
		}
		if err, r.restored = <-r.restored, nil; err != nil {
			return 0, err
		}
	}
	for _, s := range r.unwritten(first) {
		if bytesMax -= len(r.parts[s.at]); bytesMax < 0 && s.at > first {
			return s.at - first, nil
		}
		batches := r.fetch.Lend(s.part, s.slice)
		if batches == nil {
			if s.at == first {
				r.restore(s, ready)
			}
			return s.at - first, nil
		}
		r.parts[s.at] = batches
	}
	return len(r.parts) - first, nil
}

func (r *recordsPush) restore(s lentSlice, ready func()) {
	restored := make(chan error, 1)
	r.restored = restored
	r.fetch.Restore(s.part, s.slice, func(err error) {
		restored <- err
		ready()
	})
}
