package stream_test

import (
	"bytes"
	"io"
	"runtime"
	"slices"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/frontend/frontendtest"
	"ringlog/internal/base/stages"
	"ringlog/net/stream"
)

func TestFullSocketIsReportedAndCorruptsNothing(t *testing.T) {
	const size = 24 << 20
	content, deliveries := newLibrary(size, size).content, make(chan stages.Delivery, 1)
	lengths := make(chan int, 1)
	c := dial(t, listen(t, &frontendtest.Lines{OnLine: func(conn frontend.Conn, frame *buffer.Buffer, _ []byte) error {
		frame.Release()
		conn.Turn(nil).Complete(frontend.Reply{Parts: slices.Collect(slices.Chunk(content[:<-lengths], 100_003)),
			Release: func() { deliveries <- conn.(stages.Conn).Delivery() }})
		return nil
	}}, stream.Options{}))
	for _, length := range []int{10, size} {
		lengths <- length
		frontendtest.SendLines(t, c, frontendtest.Line(10))
		got := make([]byte, length)
		if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, content[:length]) {
			t.Fatalf("the client received different bytes (error: %v)", err)
		}
		if d := <-deliveries; d.Full != (length == size || runtime.GOOS != "linux") {
			t.Errorf("a response of %d bytes: %+v", length, d)
		}
	}
}

// startTimedLoop is startManualLoop that keeps the turns and arrivals of all requests.
func startTimedLoop(t *testing.T) (m *manualLoop, conn *stages.Conn, turns *[]frontend.Turn, arrivals *[]stages.Arrival) {
	m, conn, turns, arrivals = &manualLoop{carried: make(chan struct{})}, new(stages.Conn), new([]frontend.Turn), new([]stages.Arrival)
	dial(t, listen(t, &frontendtest.Lines{OnLine: func(c frontend.Conn, frame *buffer.Buffer, _ []byte) error {
		frame.Release()
		*conn = c.(stages.Conn)
		*turns, *arrivals = append(*turns, c.Turn(nil)), append(*arrivals, (*conn).Arrival())
		return nil
	}}, stream.Options{Loops: m}))
	<-m.carried
	t.Cleanup(func() {
		m.light.Gone(io.EOF)
		_ = m.socket.Close()
	})
	return m, conn, turns, arrivals
}

func TestOnlyTheAwaitedRequestWaitedForItsClient(t *testing.T) {
	m, _, _, arrivals := startTimedLoop(t)
	frames := bytes.Repeat(frontendtest.Line(10), 2)
	for _, piece := range [][]byte{frames[:7], frames[7:]} {
		m.Write(piece)
		m.light.Received(&m.scratch)
	}
	if first, second := (*arrivals)[0], (*arrivals)[1]; first.Reading <= 0 || first.Reading > first.Socket || second != (stages.Arrival{OnLoop: true}) {
		t.Errorf("the arrivals are %+v", *arrivals)
	}
}

func TestResponseKnowsWhetherItWaitedForAnEarlierOne(t *testing.T) {
	m, conn, turns, _ := startTimedLoop(t)
	m.Write(bytes.Repeat(frontendtest.Line(10), 2))
	m.light.Received(&m.scratch)
	var own []bool
	for _, turn := range slices.Backward(*turns) {
		turn.Complete(frontend.Reply{Release: func() { own = append(own, (*conn).Delivery().Own) }})
	}
	if m.light.Signalled(&m.scratch); !slices.Equal(own, []bool{true, false}) {
		t.Errorf("Own is %v", own)
	}
}

func TestOnlyResponsesOfOneWriteShareAClockReading(t *testing.T) {
	m, conn, turns, _ := startTimedLoop(t)
	m.Write(bytes.Repeat(frontendtest.Line(10), 4))
	m.light.Received(&m.scratch)
	for write := range slices.Chunk(*turns, 3) {
		var readings []time.Duration
		before := stages.Now()
		for _, turn := range slices.Backward(write) {
			turn.Complete(frontend.Reply{Release: func() { readings = append(readings, (*conn).WrittenAt()) }})
		}
		if m.light.Signalled(&m.scratch); len(readings) != len(write) || readings[0] < before || readings[0] != slices.Max(readings) {
			t.Errorf("%d responses that were completed after %v read %v", len(write), before, readings)
		}
	}
}
