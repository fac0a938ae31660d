package record

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
)

// randomField is null, empty, or has a length of one or two bytes.
func randomField(random *rand.Rand) []byte {
	if random.IntN(5) == 0 {
		return nil
	}
	return filler[:random.IntN(1<<random.IntN(8))]
}

func TestNextAgreesWithNextInSteps(t *testing.T) {
	random, alphabet := rand.New(rand.NewPCG(1, 1)), []byte{0, 1, 2, 3, 4, 0x7f, 0x80, 0x81, 0xfe, 0xff}
	var builder Builder
	var fast, general Reader
	records, failures := 0, 0
	for range 30_000 {
		builder.Reset(BuilderOptions{BaseOffset: 7, LogAppendTimeMillis: noon * random.Int64N(2)})
		offset := int32(0)
		for range 3 {
			headers := make([]Header, random.IntN(3))
			for i := range headers {
				headers[i] = Header{randomField(random), randomField(random)}
			}
			builder.AppendAt(offset, noon-random.Int64N(1<<random.IntN(40)), randomField(random), randomField(random), headers...)
			offset += 1 + random.Int32N(1<<random.IntN(24))
		}
		batch := builder.BuildUncompressed()
		for range random.IntN(4) {
			payload := batch.Payload()
			payload[random.IntN(min(len(payload), 4<<random.IntN(8)))] = alphabet[random.IntN(len(alphabet))]
		}
		fast.Reset(batch)
		general.Reset(batch)
		for ok := true; ok && general.left > 0; records++ {
			ok = general.nextInSteps()
			if fast.Next() != ok || fmt.Sprint(fast.Err()) != fmt.Sprint(general.Err()) ||
				fast.Position() != general.Position() || !reflect.DeepEqual(fast.Record(), general.Record()) {
				t.Fatalf("%x: got %+v, %v; want %+v, %v", batch.Payload(), fast.Record(), fast.Err(), general.Record(), general.Err())
			}
			if r := fast.Record(); cap(r.Key) != len(r.Key) || cap(r.Value) != len(r.Value) {
				t.Fatalf("%x: a field has spare capacity", batch.Payload())
			}
		}
		if general.Err() != nil {
			failures++
		}
	}
	if records < 50_000 || failures < 5000 {
		t.Errorf("only %d records and %d failures were compared", records, failures)
	}
}
