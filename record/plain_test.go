package record

import (
	"math/rand/v2"
	"reflect"
	"testing"
)

func TestPlainRecordsParseAsInTheGeneralPath(t *testing.T) {
	random, alphabet, accepted := rand.New(rand.NewPCG(1, 1)), []byte{0, 0, 0, 1, 2, 3, 4, 0x7f, 0x80, 0x81, 0x82, 0xff}, 0
	for range 200_000 {
		body := make([]byte, random.IntN(12))
		for i := range body {
			body[i] = alphabet[random.IntN(len(alphabet))]
		}
		var fast, general Record
		if !parsePlainRecord(body, &fast) {
			continue
		}
		accepted++
		if err := parseRecordFields(body, &general, nil); err != nil || !reflect.DeepEqual(fast, general) {
			t.Fatalf("%x: got %+v, want %+v, %v", body, fast, general, err)
		}
	}
	if accepted < 1000 {
		t.Errorf("only %d records took the fast path", accepted)
	}
}
