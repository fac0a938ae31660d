package recordjson

import (
	"fmt"
	"strings"
	"testing"
)

func TestDecodedFieldsAreIgnoredUnlessEdited(t *testing.T) {
	const key, value = `"a, \ud800"`, `{"s":"\u00fc","f":1.0,"id":9007199254740993}`
	line := fmt.Sprintf(`{"key":"k","value":"v","key_decoded":%s,"value_decoded":%s,"key_decoded_crc":%d,"value_decoded_crc":%d}`,
		key, value, DecodedChecksum([]byte(key)), DecodedChecksum([]byte(value)))
	for accepted, edits := range map[bool][][2]string{
		true: {{"", ""}, {`\u00fc`, "ü"}, {"1.0", " 1 "}, {`"value_decoded":` + value + ",", ""}, {line, `{"key":"k","value":"v","key_decoded":null}`}},
		false: {{"993}", "992}"}, {"1.0", `"1"`}, {"a,", "b,"}, {value, "null"}, {`"v"`, "null"}, {`"key":"k",`, ""},
			{"value_decoded_crc", "offset"}},
	} {
		for _, edit := range edits {
			r, err := NewScanner([]byte(strings.Replace(line, edit[0], edit[1], 1)), Limits{}).Record()
			if accepted && (err != nil || string(r.Key)+string(r.Value) != "kv") || !accepted && !strings.Contains(fmt.Sprint(err), "was edited") {
				t.Errorf("%q: key %q, value %q, %v", edit, r.Key, r.Value, err)
			}
		}
	}
}
