package meta

import (
	"cmp"
	"fmt"
)

// unrecordedSessionMillis is what an image without a RecordSessionTimeout stands for. It is part of the stored format.
const unrecordedSessionMillis = 9000

// RecordSessionTimeout tells later controllers how long the leases of this one can last. Its result is an Applied.
type RecordSessionTimeout struct{ Millis int64 }

const kindSessionTimeout commandKind = 143

func (RecordSessionTimeout) kind() commandKind { return kindSessionTimeout }

func (command RecordSessionTimeout) apply(c *change) (Result, error) {
	if command.Millis <= 0 {
		return nil, fmt.Errorf("%w: session timeout of %d ms", ErrInvalidRequest, command.Millis)
	}
	c.next.sessionMillis = command.Millis
	return c.applied(), nil
}

// SessionTimeoutMillis returns the value of the last RecordSessionTimeout, or 9,000.
func (i *Image) SessionTimeoutMillis() int64 { return cmp.Or(i.sessionMillis, unrecordedSessionMillis) }

func (command RecordSessionTimeout) encode(e *encoder) { e.signed(command.Millis) }

func decodeRecordSessionTimeout(d *decoder) Command { return RecordSessionTimeout{Millis: d.signed()} }

func hasSessionTimeout(image *Image) bool { return image.sessionMillis != 0 }

func encodeSessionTimeout(e *encoder, image *Image) { e.signed(image.sessionMillis) }

func decodeSessionTimeout(d *decoder, image *Image) {
	if image.sessionMillis = d.signed(); image.sessionMillis <= 0 {
		d.fail("the session timeout is not positive")
	}
}
