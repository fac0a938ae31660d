package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker/admission"
	"ringlog/broker/brokertest"
	"ringlog/frontend"
	"ringlog/internal/base/limits"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

// awaitLine waits until so many requests are in line.
func awaitLine(t *testing.T, m *admission.Memory, count int) {
	t.Helper()
	again := time.NewTicker(time.Millisecond)
	defer again.Stop()
	for began := time.Now(); m.Waiting() != count; <-again.C {
		if time.Since(began) > patience {
			t.Fatalf("%d requests are in line, want %d", m.Waiting(), count)
		}
	}
}

// tagBomb is a Metadata of so many topics that take four bytes and each have a field that nobody knows: the
// worst that kmsg can be made to allocate for a byte.
func tagBomb(count int) []byte {
	body := binary.AppendUvarint(nil, uint64(count+1))
	for range count {
		body = append(body, 1, 1, 5, 0) // an empty name; one field, number 5, of no bytes
	}
	return header(int16(kmsg.Metadata), 9, append(body, 0, 0, 0, 0))
}

// Parked fetches hold half of the memory, and further fetches of many partitions may not wait for records. Their
// clients do not ask again all the time: an answer without records comes after a while, for which nothing is held.
func TestFetchesDoNotSpinWhenMemoryIsShort(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.FetchWaits, 2)
	synctest.Test(t, func(t *testing.T) {
		s := newScene(t, Options{RequestMemoryBytes: 1 << 20})
		brokertest.CreateTopic(t, s.broker, "orders", 1, nil)
		var others admission.Holding
		if err := s.protocol.memory.Take(t.Context(), &others, 600<<10); err != nil {
			t.Fatal(err)
		}
		s.protocol.memory.Park(512 << 10)
		fetch := fetchRequest(12, "orders", [16]byte{}, 0)
		fetch.MaxWaitMillis, fetch.MinBytes = int32(time.Minute/time.Millisecond), 1
		for range 200 { // of which each costs memory
			fetch.Topics[0].Partitions = append(fetch.Topics[0].Partitions, fetch.Topics[0].Partitions[0])
		}
		began := time.Now()
		s.send(fetch)
		synctest.Wait()
		if used := s.protocol.RequestMemory().InUseBytes; used != others.Bytes() || s.Pending() != 1 {
			t.Errorf("%d bytes are held beside those of others, %d requests wait for their answer", used-others.Bytes(), s.Pending())
		}
		s.next(fetch)
		if waited := time.Since(began); waited != crowdedPause {
			t.Errorf("the answer without records came after %v, want %v", waited, crowdedPause)
		}
		ask[*kmsg.ProduceResponse](s.client, produceRequest(9, "orders", [16]byte{}, batch(record.CodecNone, "x")))
		began = time.Now()
		s.send(fetch)
		s.next(fetch)
		if waited := time.Since(began); waited != 0 {
			t.Errorf("the answer with a record came after %v", waited)
		}
		s.protocol.memory.Give(&others)
	})
}

// A fetch of many partitions that waits for records holds memory. Whoever needs all of it, and everybody in line behind him, does
// not wait for as long as that client is willing to.
func TestAWaitingFetchHoldsUpNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScene(t, Options{RequestMemoryBytes: 1 << 20})
		brokertest.CreateTopic(t, s.broker, "orders", 1, nil)
		fetch := fetchRequest(12, "orders", [16]byte{}, 0)
		fetch.MaxWaitMillis, fetch.MinBytes = math.MaxInt32, 1
		for range 200 { // of which each costs memory
			fetch.Topics[0].Partitions = append(fetch.Topics[0].Partitions, fetch.Topics[0].Partitions[0])
		}
		s.send(fetch)
		synctest.Wait()
		began := time.Now()
		var all admission.Holding
		if err := s.protocol.memory.Take(t.Context(), &all, 1<<20); err != nil {
			t.Fatal(err)
		}
		if waited := time.Since(began); waited != largeWaitMax {
			t.Errorf("the memory came after %v, want %v", waited, largeWaitMax)
		}
		s.next(fetch)
		s.protocol.memory.Give(&all)
	})
}

// What waits in its frame takes memory from everybody, so a fetch before it does not wait for records, which may take days; not one that
// waits already, and not one that comes to its turn later.
func TestAFetchDoesNotWaitBeforeOthersInTheirFrames(t *testing.T) {
	s := newScene(t, Options{})
	brokertest.CreateTopic(t, s.broker, "orders", 1, nil)
	fetch := fetchRequest(12, "orders", [16]byte{}, 0)
	fetch.MaxWaitMillis, fetch.MinBytes = math.MaxInt32, 1
	large := at(5, kmsg.NewPtrDescribeGroupsRequest())
	large.Groups = slices.Repeat([]string{strings.Repeat("g", copiedBytesMax/2)}, 4)
	for range 3 {
		s.send(fetch)
		s.send(large)
	}
	for range 3 {
		s.next(fetch)
		s.next(large)
	}
	if framed := s.session.(*session).waiting.framed.Load(); framed != 0 {
		t.Errorf("%d requests wait after all", framed)
	}
}

// Nor does a member wait for the others of its group, which may take as long as it says itself: it joins again.
func TestAMemberDoesNotWaitBeforeOthersInTheirFrames(t *testing.T) {
	s := newGroupScene(t)
	first := &member{client: s.connect(), group: "readers"}
	first.join(2, "metadata") // and does not join again when others do
	second := &member{client: s.connect(), group: "readers"}
	join := second.joinRequest(2, "metadata")
	join.RebalanceTimeoutMillis = math.MaxInt32
	large := at(5, kmsg.NewPtrDescribeGroupsRequest())
	large.Groups = slices.Repeat([]string{strings.Repeat("g", copiedBytesMax/2)}, 4)
	for range 3 {
		second.send(join)
		second.send(large)
	}
	for range 3 {
		if answer := decode(t, join, second.next(join)).(*kmsg.JoinGroupResponse); answer.ErrorCode != kerr.NotCoordinator.Code {
			t.Errorf("the member is told %d, want NOT_COORDINATOR", answer.ErrorCode)
		}
		second.next(large)
	}
	if framed := second.session.(*session).waiting.framed.Load(); framed != 0 {
		t.Errorf("%d requests wait after all", framed)
	}
}

// A client sends large requests one behind the other, the first of which waits. They wait as bytes: the
// second is decoded when the first is answered, and so on. When the connection ends, all is given back.
func TestRequestsWaitUndecoded(t *testing.T) {
	if testenv.RanAlone(t) {
		return
	}
	s := newScene(t, Options{})
	s.Turn(nil) // what waits
	const requests, elements = 20, 50_000
	bomb := tagBomb(elements)
	if got := allocated(func() {
		for range requests {
			if err := s.receive(bomb); err != nil {
				t.Fatal(err)
			}
		}
	}); got > 1<<20 {
		t.Errorf("%d requests of %d bytes that wait allocate %d", requests, len(bomb), got)
	}
	small := s.frame(at(9, kmsg.NewPtrMetadataRequest()))
	for range 100 {
		if err := s.receive(small); err != nil {
			t.Fatal(err)
		}
	}
	// What is small waits as a copy, what is large in its frame.
	if in, want := s.pool.InUseBytes(), int64(requests*len(bomb)); in < want || in > 2*want {
		t.Errorf("%d bytes of frames are in use for requests of %d", in, want)
	}
	if copies := s.protocol.copies.Load(); copies == 0 || copies > int64(100*len(small)) {
		t.Errorf("%d bytes of copies for 100 requests of %d bytes", copies, len(small))
	}
	testenv.ExpectLimitCount(t, limits.RequestCopies, 1)
	others := s.protocol.copies.NewPart()
	others.Add(copiesBytesMax)
	if err := s.receive(small); err != nil {
		t.Fatal(err)
	}
	others.Add(-copiesBytesMax)
	s.session.Closed(net.ErrClosed)
	if in, copies := s.pool.InUseBytes(), s.protocol.copies.Load(); in != 0 || copies != 0 {
		t.Errorf("after the end %d bytes of frames and %d of copies are in use", in, copies)
	}
	s.client = newClient(t, s.protocol) // for the scene's own end
}

// A request that waited and turns out to be malformed ends its connection when its turn comes: those
// before it are answered.
func TestAMalformedRequestThatWaitedEndsTheConnection(t *testing.T) {
	for name, frame := range map[string][]byte{
		"small": header(int16(kmsg.Metadata), 9, []byte{0xff, 0xff, 0xff, 0xff, 0x07}),
		"large": header(int16(kmsg.Metadata), 9, append([]byte{0xff, 0xff, 0xff, 0xff, 0x07}, make([]byte, 100_000)...)),
		"fetch": header(int16(kmsg.Fetch), 12, make([]byte, 10)),
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t, Options{})
			release := make(chan struct{})
			row := *lookup(int16(kmsg.DescribeCluster))
			row.handle = func(context.Context, *call) kmsg.Response {
				<-release
				return at(1, kmsg.NewPtrDescribeClusterRequest()).ResponseKind()
			}
			s.session.(*session).start(&request{requestHeader: requestHeader{version: 1}, api: &row}, at(1, kmsg.NewPtrDescribeClusterRequest()), nil)
			if err := s.receive(frame); err != nil {
				t.Fatalf("it is refused before its turn: %v", err)
			}
			close(release)
			<-s.replies
			if reason := <-s.closed; !errors.Is(reason, frontend.ErrMalformed) {
				t.Errorf("the connection is closed by %v", reason)
			}
			// Whoever ends the connection gives the frame back after it has said why.
			for deadline := time.Now().Add(patience); s.pool.InUseBytes() != 0; runtime.Gosched() {
				if time.Now().After(deadline) {
					t.Fatalf("%d bytes of frames are in use", s.pool.InUseBytes())
				}
			}
			if got := s.protocol.metrics.Malformed.Load(); got != 1 {
				t.Errorf("%d malformed requests are counted", got)
			}
		})
	}
}

// What kmsg makes of the bytes of a body is within the factor by which bodies are
// accounted, for every API and version, also when each element has fields that nobody knows.
func TestDecodingStaysInProportion(t *testing.T) {
	if testenv.RanAlone(t) {
		return
	}
	const bodyBytes = 20_000
	worst, worstOf := 0.0, ""
	for _, row := range registry {
		if row == nil || row.receive != nil {
			continue
		}
		for version := row.min; version <= row.max; version++ {
			for pattern, element := range map[string][]byte{
				"empty names": {1, 0}, "unknown fields": {1, 1, 5, 0}, "zeros": {0}, "ones": {1}, "null names": {0, 1, 5, 0},
				"names and numbers": {1, 0, 0, 0, 1, 1, 5, 0}, "ids": append(make([]byte, 16), 1, 1, 5, 0), "short names": {0, 0}, "nothing": {0xff, 0xff},
			} {
				count := bodyBytes / len(element)
				for _, body := range [][]byte{binary.AppendUvarint(nil, uint64(count+1)), binary.BigEndian.AppendUint32(nil, uint32(count))} {
					for range count {
						body = append(body, element...)
					}
					r := request{requestHeader: requestHeader{key: int16(row.key), version: version}, api: row, body: body}
					decode := func() { _, _ = decodeBody(&r) } // most are malformed somewhere
					got := allocated(decode)
					for tries := 0; tries < 3 && got > uint64(len(body))*decodedFactor; tries++ {
						got = min(got, allocated(decode)) // what earlier tests have left running allocates, too
					}
					if got > uint64(len(body))*decodedFactor {
						t.Errorf("%s version %d: %d bytes of %s become %d", row.key.Name(), version, len(body), pattern, got)
					}
					if factor := float64(got) / float64(len(body)); factor > worst {
						worst, worstOf = factor, row.key.Name()+", "+pattern
					}
				}
			}
		}
	}
	t.Logf("at worst a byte becomes %.0f: %s", worst, worstOf)
}

// What answers are expected to take is what they take: the estimate is by which they wait for memory.
func TestAnswersTakeWhatTheyWaitFor(t *testing.T) {
	if testenv.RanAlone(t) {
		return
	}
	s := newScene(t, Options{RequestMemoryBytes: 1 << 30})
	for _, name := range []string{"a", "b", "c"} {
		brokertest.CreateTopic(t, s.broker, name, 2000, nil)
	}
	names := []string{"a", "b", "c"}
	describe, create := at(4, kmsg.NewPtrDescribeConfigsRequest()), at(7, kmsg.NewPtrCreateTopicsRequest())
	describe.IncludeDocumentation, describe.IncludeSynonyms = true, true
	create.ValidateOnly = true
	some := at(12, kmsg.NewPtrMetadataRequest())
	for i := range names {
		resource := kmsg.NewDescribeConfigsRequestResource()
		resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeTopic, names[i]
		describe.Resources = append(describe.Resources, resource)
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "new-"+names[i], 1, 1
		create.Topics = append(create.Topics, topic)
		asked := kmsg.NewMetadataRequestTopic()
		asked.Topic = &names[i]
		some.Topics = append(some.Topics, asked)
	}
	broker := kmsg.NewDescribeConfigsRequestResource()
	broker.ResourceType, broker.ResourceName = kmsg.ConfigResourceTypeBroker, "1"
	describe.Resources = append(describe.Resources, broker)
	list := at(1, kmsg.NewPtrListConfigResourcesRequest())
	for _, body := range []kmsg.Request{at(12, kmsg.NewPtrMetadataRequest()), some, describe, create, at(4, kmsg.NewPtrDescribeLogDirsRequest()), list} {
		row := lookup(body.Key())
		c := &call{session: s.session.(*session), api: row, version: body.GetVersion(), body: body}
		want, got := uint64(row.answerBytes(c)), uint64(1<<63)
		for range 3 { // others allocate beside it, now and then
			const runs = 4 // small objects are counted late
			got = min(got, allocated(func() {
				for range runs {
					row.handle(t.Context(), c).AppendTo(nil)
				}
			})/runs)
		}
		t.Logf("%T: %d bytes expected, %d allocated", body, want, got)
		if got > want+smallRequestBytes {
			t.Errorf("%T allocates %d bytes for its answer, expected are %d", body, got, want)
		}
	}
}

// A connection can end just as a waiting request gets its turn. The race detector checks that only one side touches the request.
func TestAConnectionEndsAsARequestGetsItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScene(t, Options{})
		topic := brokertest.CreateTopic(t, s.broker, "orders", 1, nil)
		wide := fetchRequest(12, "orders", topic.ID, 0)
		wide.Topics[0].Partitions = slices.Repeat(wide.Topics[0].Partitions, copiedBytesMax/16) // waits in its frame, then for memory
		for _, request := range []kmsg.Request{
			fetchRequest(12, "orders", topic.ID, 0), wide, at(9, kmsg.NewPtrMetadataRequest()), at(4, kmsg.NewPtrLeaveGroupRequest()),
		} {
			for yields := range 4 {
				c := newClient(t, s.protocol)
				earlier := c.Turn(nil)
				c.send(request)
				earlier.Complete(frontend.Reply{})
				for range yields {
					runtime.Gosched()
				}
				c.session.Closed(net.ErrClosed)
				synctest.Wait()
				if held := c.pool.InUseBytes(); held != 0 {
					t.Errorf("%T keeps %d bytes of frames", request, held)
				}
			}
		}
	})
}
