// Package framing follows a stream of the Kafka or native protocol without buffering it.
package framing

import "encoding/binary"

// Splitter finds the frames in a stream, each of which begins with its size in 4 bytes.
type Splitter struct {
	Keep int                // how much of each frame is of interest
	Each func(frame []byte) // called with its first bytes once it has passed

	size []byte // as far as it has come
	left int    // of the frame at hand
	kept []byte
}

// Take reads the next piece of the stream.
func (f *Splitter) Take(data []byte) {
	for len(data) > 0 {
		if f.left == 0 {
			n := min(4-len(f.size), len(data))
			f.size, data = append(f.size, data[:n]...), data[n:]
			if len(f.size) == 4 {
				f.left, f.size, f.kept = int(binary.BigEndian.Uint32(f.size)), f.size[:0], f.kept[:0]
			}
			continue
		}
		n := min(f.left, len(data))
		f.kept = append(f.kept, data[:min(n, f.Keep-len(f.kept))]...)
		f.left, data = f.left-n, data[n:]
		if f.left == 0 {
			f.Each(f.kept)
		}
	}
}
