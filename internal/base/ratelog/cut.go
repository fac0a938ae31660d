package ratelog

import (
	"fmt"
	"log/slog"
	"net"
	"unicode/utf8"
)

// attributeBytesMax bounds one attribute of a line. Names that clients choose, and errors that tell them, may be
// as long as a request.
const attributeBytesMax = 1 << 10

// Cut is the ReplaceAttr of a handler (slog.HandlerOptions) that writes no attribute longer than 1 KiB, and says of one that
// is cut how long it was. Addresses and durations read the same in text and in JSON, where they would be an object and a
// number without a unit.
func Cut(_ []string, attribute slog.Attr) slog.Attr {
	switch attribute.Value.Kind() {
	case slog.KindString:
		return slog.String(attribute.Key, cut(attribute.Value.String()))
	case slog.KindAny:
		switch value := attribute.Value.Any().(type) {
		case error:
			return slog.String(attribute.Key, cut(value.Error()))
		case net.Addr: // a line in JSON would have its fields
			return slog.String(attribute.Key, value.String())
		}
	case slog.KindDuration: // a number would have no unit
		return slog.String(attribute.Key, attribute.Value.Duration().String())
	}
	return attribute
}

func cut(text string) string {
	if len(text) <= attributeBytesMax {
		return text
	}
	end := attributeBytesMax
	for end > attributeBytesMax-utf8.UTFMax && !utf8.RuneStart(text[end]) {
		end--
	}
	return fmt.Sprintf("%s... (%d bytes)", text[:end], len(text))
}
