package kafka

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A handler runs after its frame has gone back to the pool, where the next request overwrites it.
func TestDecodedRequestSurvivesReuseOfItsFrame(t *testing.T) {
	for _, row := range registry {
		if row == nil {
			continue
		}
		sent := row.key.Request()
		sent.SetVersion(sent.MaxVersion())
		if !sent.IsFlexible() {
			continue
		}
		reflect.ValueOf(sent).Elem().FieldByName("UnknownTags").Addr().Interface().(*kmsg.Tags).Set(1000, []byte("value"))
		r := &request{api: row, body: sent.AppendTo(nil)}
		r.key, r.version = sent.Key(), sent.GetVersion()
		decoded, err := decodeBody(r)
		if err != nil {
			t.Fatal(err)
		}
		clear(r.body)
		if !bytes.Equal(decoded.AppendTo(nil), sent.AppendTo(nil)) {
			t.Errorf("%s points into its frame", row.key.Name())
		}
	}
}
