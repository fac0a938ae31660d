package kafka

import (
	"math"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A response can repeat a string that is too long for Kafka's protocol: requests in flexible versions and other frontends
// can carry one. The encoders of kmsg and kbin do not write such a string, so it is shortened. Otherwise one long name
// would make a whole listing unavailable.

// wireStringBytesMax is the longest string that Kafka reads, in any version.
const wireStringBytesMax = math.MaxInt16

func shortenString(text string) string {
	if len(text) <= wireStringBytesMax {
		return text
	}
	return strings.ToValidUTF8(text[:wireStringBytesMax], "")
}

// appendResponse appends the body of a response to its header, which is not empty.
func appendResponse(header []byte, response kmsg.Response) []byte {
	if encoded := response.AppendTo(header); encoded != nil {
		return encoded
	}
	return withShortStrings(reflect.ValueOf(response)).Interface().(kmsg.Response).AppendTo(header)
}

// withShortStrings returns a copy, because a response shares pointers and slices with the broker's state.
func withShortStrings(value reflect.Value) reflect.Value {
	result := reflect.New(value.Type()).Elem()
	result.Set(value)
	switch kind := value.Kind(); {
	case kind == reflect.String:
		result.SetString(shortenString(value.String()))
	case kind == reflect.Pointer && !value.IsNil():
		result.Set(withShortStrings(value.Elem()).Addr())
	case kind == reflect.Slice && value.Len() > 0 && value.Type() != reflect.TypeFor[[]byte]():
		result.Set(reflect.MakeSlice(value.Type(), value.Len(), value.Len()))
		for i := range value.Len() {
			result.Index(i).Set(withShortStrings(value.Index(i)))
		}
	case kind == reflect.Struct:
		for _, field := range result.Fields() {
			if field.CanSet() {
				field.Set(withShortStrings(field))
			}
		}
	}
	return result
}
