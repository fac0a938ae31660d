package kafka

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/record"
)

func placeholderOf(index int) string { return fmt.Sprint("long string ", index) }

// anyLength returns a string that the client sends as text in a flexible request, even if kmsg cannot encode text.
func (c *client) anyLength(text string) string {
	if len(text) <= wireStringBytesMax {
		return text
	}
	c.long = append(c.long, text)
	return placeholderOf(len(c.long) - 1)
}

func (c *client) expandLongStrings(frame []byte) []byte {
	for i, text := range c.long {
		encoded := kbin.AppendCompactBytes(nil, []byte(text))
		frame = bytes.ReplaceAll(frame, kbin.AppendCompactString(nil, placeholderOf(i)), encoded)
		binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	}
	return frame
}

func TestResponsesShortenLongNames(t *testing.T) {
	s := newScene(t, Options{})
	name, want := s.anyLength(strings.Repeat("é", 20_000)), strings.Repeat("é", wireStringBytesMax/2)
	check := func(api, got string, code int16) {
		if got != want || code == 0 || code == kerr.UnknownServerError.Code {
			t.Errorf("%s: a name of %d bytes, code %d", api, len(got), code)
		}
	}
	created := ask[*kmsg.CreateTopicsResponse](s.client, createRequest(5, name)).Topics[0]
	check("CreateTopics", created.Topic, created.ErrorCode)
	produced := ask[*kmsg.ProduceResponse](s.client, produceRequest(9, name, [16]byte{}, batch(record.CodecNone, "v"))).Topics[0]
	check("Produce", produced.Topic, produced.Partitions[0].ErrorCode)
	fetched := ask[*kmsg.FetchResponse](s.client, fetchRequest(12, name, [16]byte{}, 0)).Topics[0]
	check("Fetch", fetched.Topic, fetched.Partitions[0].ErrorCode)
}

func TestShorteningChangesNothingElse(t *testing.T) {
	long := strings.Repeat("a", wireStringBytesMax+1)
	responseWith := func(text string) *kmsg.ConsumerGroupDescribeResponse {
		member := kmsg.ConsumerGroupDescribeResponseGroupMember{MemberEpoch: 7, RackID: &text, SubscribedTopics: []string{"short", text}}
		member.UnknownTags.Set(100, []byte("tag"))
		group := kmsg.ConsumerGroupDescribeResponseGroup{Members: []kmsg.ConsumerGroupDescribeResponseGroupMember{member}}
		return &kmsg.ConsumerGroupDescribeResponse{Version: 1, Groups: []kmsg.ConsumerGroupDescribeResponseGroup{group}}
	}
	response := responseWith(long)
	got, want := appendResponse([]byte("header"), response), responseWith(long[1:]).AppendTo([]byte("header"))
	if !bytes.Equal(got, want) {
		t.Errorf("got %d bytes that differ from the %d wanted", len(got), len(want))
	}
	if member := response.Groups[0].Members[0]; *member.RackID != long || member.SubscribedTopics[1] != long {
		t.Error("the strings that the response shares with the broker were changed")
	}
}
