package deadletter

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"ringlog/group/share"
	"ringlog/record"
)

const timestamp = 1_700_000_000_000

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

type job struct {
	key, value []byte
	headers    []record.Header
}

func (j job) batch(codec record.Codec) record.Batch {
	var b record.Builder
	b.Reset(record.BuilderOptions{Codec: codec})
	b.Append(timestamp, nil, []byte("skipped"))
	b.Append(timestamp, j.key, j.value, j.headers...)
	return must(b.Build())
}

func scan(t *testing.T, batch record.Batch) *Record {
	s := Scan(batch)
	t.Cleanup(s.Close)
	return must(s.Next(batch.LastOffset()))
}

func letterOf(source *Record, o Options) record.Batch {
	o.Group, o.Topic, o.Target.BytesMax = "g", "jobs", 250_000
	w := NewWriter(o)
	w.Add(share.Letter{Offset: source.Offset, Reason: "cannot parse secret"}, source)
	return must(w.Build())
}

func split(h record.Header) (string, []byte) { return string(h.Key), h.Value }

func TestStreamedLettersEqualDecodedRecords(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	field := func() []byte {
		return [][]byte{nil, {}, []byte("x"), bytes.Repeat([]byte("ab"), 16<<10), bytes.Repeat([]byte("abc"), 11_000)}[random.IntN(5)]
	}
	for round := range 100 {
		codec, j := record.Codec(round%5), job{key: field(), value: field()}
		if codec != record.CodecNone && round < 10 {
			j.value = make([]byte, 3<<20+round/5<<20) // below and above what is compressed at once
			j.key = nil
		} else {
			j.headers = []record.Header{{Key: append([]byte{}, field()...), Value: field()}, {Key: []byte(share.HeaderOmitted), Value: field()}, {Key: []byte("h"), Value: field()}}
		}
		source := scan(t, j.batch(codec))
		whole := slices.Concat(binary.BigEndian.AppendUint64(nil, timestamp), j.key, j.value)
		for _, h := range j.headers {
			whole = slices.Concat(whole, h.Key, h.Value)
		}
		if copied := share.CopyChecksum(j.key, j.value, j.headers, split); source.Checksum(copied) != copied || source.Checksum(7) != crc32.ChecksumIEEE(whole) {
			t.Fatalf("round %d: checksums %+v", round, source.checksums)
		}

		letter := letterOf(source, Options{Copies: true})
		var reader record.Reader
		if reader.Reset(letter); letter.Check() != nil || !reader.Next() {
			t.Fatalf("round %d: %v, %v", round, letter.Check(), reader.Err())
		}
		got, headers := job{key: reader.Record().Key, value: reader.Record().Value}, reader.Record().Headers()
		for h, ok := headers.Next(); ok && string(h.Key) != share.HeaderTopic; h, ok = headers.Next() {
			got.headers = append(got.headers, h)
		}
		j.headers = slices.DeleteFunc(j.headers, func(h record.Header) bool { return share.IsLetterHeader(string(h.Key)) })
		want := share.Source{Group: "g", Topic: "jobs", Offset: 1, Checksum: source.Checksum(0), Copied: true}
		if read := scan(t, letter).Source(); !reflect.DeepEqual(got, j) || read != want {
			t.Fatalf("round %d: the copy differs, or %+v", round, read)
		}
		reader.Close()
	}
}

func TestRestrictedLetterDoesNotDependOnTheContent(t *testing.T) {
	for _, copies := range []bool{false, true} {
		o := Options{Copies: copies, Restricted: true}
		source, other := scan(t, job{value: []byte("secret")}.batch(record.CodecNone)), scan(t, job{}.batch(record.CodecNone))
		letter := letterOf(source, o)
		if sum := scan(t, letter).Source().Checksum; bytes.Contains(letter, []byte("secret")) || !bytes.Equal(letter, letterOf(other, o)) || source.Checksum(sum) != sum {
			t.Errorf("copies=%t: %q", copies, []byte(letter))
		}
	}
}

func TestScannerRejectsWhatTheReaderRejects(t *testing.T) {
	sound := job{[]byte("k"), []byte("v"), []record.Header{{Key: []byte("h")}}}.batch(record.CodecNone)
	for at := record.HeaderBytes; at < len(sound); at++ {
		for _, value := range []byte{0, 1, 4, 0x7e, 0xff} {
			batch := slices.Clone(sound)
			batch[at] = value
			var reader record.Reader
			reader.Reset(batch)
			scanner := Scan(batch)
			for more := true; more; {
				r, err := scanner.Next(-1 << 40)
				if more = reader.Next(); (r != nil) != more || (err != nil) != (reader.Err() != nil) {
					t.Fatalf("byte %d is %#x: %v, but the reader says %v", at, value, err, reader.Err())
				}
			}
		}
	}
}

func TestOnlyALetterPassesItsPathOn(t *testing.T) {
	for _, path := range []string{"unrelated", "dlq.next"} {
		forged := job{headers: []record.Header{{Key: []byte(share.HeaderPath), Value: []byte(path)}}}
		letter := letterOf(scan(t, forged.batch(record.CodecNone)), Options{FromLetters: true, Copies: true, Target: Target{Name: "dlq.next"}})
		if got := scan(t, letter).letter[share.HeaderPath]; got != "jobs" {
			t.Fatalf("path %q, want only the source", got)
		}
	}
}

func TestAuthorizationAndRedriveAgreeOnRepeatedHeaders(t *testing.T) {
	var j job
	for _, h := range [][2]string{{share.HeaderGroup, "own"}, {share.HeaderTopic, ""}, {share.HeaderPartition, "0"}, {share.HeaderOffset, "0"}, {share.HeaderGroup, "g"}, {share.HeaderTopic, "jobs"}} {
		j.headers = append(j.headers, record.Header{Key: []byte(h[0]), Value: []byte(h[1])})
	}
	var got []string
	note := func(queue, source string) error { got = append(got, queue+" "+source); return nil }
	batch := j.batch(record.CodecGzip)
	streamed, decoded := scan(t, batch).Source(), share.SourceOf(j.headers, func(h record.Header) (string, []byte) { return string(h.Key), h.Value })
	batch.SetBaseOffset(-100)
	err := errors.Join(AuthorizeBatch(batch, note), AuthorizeHeaders(j.headers, note), note(streamed.Group, streamed.Topic), note(decoded.Group, decoded.Topic))
	if err != nil || !slices.Equal(got, slices.Repeat([]string{"g jobs"}, 4)) {
		t.Errorf("%q, %v", got, err)
	}
}

func TestChainedLettersNameTheirOrigin(t *testing.T) {
	forged := job{value: []byte("secret"), headers: []record.Header{{Key: []byte(share.HeaderOrigin), Value: []byte("forged")}}}
	letter := letterOf(scan(t, forged.batch(record.CodecNone)), Options{Copies: true})
	want := []string{"jobs"}
	for _, topic := range []string{"dlq.c", "dlq.b", "dlq.a"} {
		w := NewWriter(Options{Group: "g", Topic: topic, FromLetters: true, Copies: true, Target: Target{BytesMax: 250_000}})
		w.Add(share.Letter{}, scan(t, letter))
		letter, want = must(w.Build()), slices.Insert(want, 0, topic)
		if _, names := scan(t, letter).Revealed(); !slices.Equal(slices.Compact(slices.Sorted(names)), want) {
			t.Errorf("the letter from %s reveals %q", topic, slices.Collect(names))
		}
		var checked []string
		err := AuthorizeBatch(letter, func(_, source string) error { checked = append(checked, source); return nil })
		if slices.Sort(checked); err != nil || !slices.Equal(checked, want) {
			t.Errorf("its writer is checked for %q, error %v", checked, err)
		}
	}
}

func TestOriginThatAnOlderReleaseCopiedIsIgnored(t *testing.T) {
	headers := share.LetterHeaders{}
	headers.Add(share.HeaderOrigin, []byte("forged"))
	headers.Add(share.HeaderTopic, []byte("jobs"))
	if names := slices.Collect(namedTopics(headers)); slices.Contains(names, "forged") {
		t.Errorf("the letter names %q", names)
	}
}
