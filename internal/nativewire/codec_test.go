package nativewire

import (
	"errors"
	"strings"
	"testing"
)

func TestLongStringIsNotTruncated(t *testing.T) {
	var codec Codec
	longest := strings.Repeat("x", StringBytesMax)
	if out := codec.AppendFrame([]byte("kept"), Header{}, &Failure{longest + "x"}); string(out) != "kept" || !errors.Is(codec.Err(), CodeInvalidRequest) {
		t.Errorf("got %d bytes and error %v", len(out), codec.Err())
	}
	var decoded Failure
	out := codec.Append(nil, &Failure{longest})
	if err := errors.Join(codec.Err(), codec.Decode(out, &decoded)); err != nil || decoded.Message != longest {
		t.Errorf("got %d bytes and error %v", len(decoded.Message), err)
	}
}
