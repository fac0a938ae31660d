package hostiletest

import (
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"ringlog/test/kit/testenv"
)

var (
	framesFlag   = flag.Int("frames", testenv.Volume(2000, 20_000), "how many malformed frames are sent")
	halfOpenFlag = flag.Int("half-open", testenv.Volume(1000, 10_000), "how many connections are opened and left")
	seedFlag     = flag.Uint64("seed", 1, "seed of the mutations")
)

// raceShare is the part of a storm that a build with the race detector gets.
const raceShare = 5

// createVictim makes the topic that requests name.
func createVictim(t *testing.T, address string) author {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	created, err := kadm.NewClient(client).CreateTopic(t.Context(), 2, 1, nil, victim)
	if err != nil {
		t.Fatal(err)
	}
	return author{topicID: created.ID, batch: plainBatch("a record")}
}

// TestStorm: 20,000 spoiled requests of every API and version, and 10,000 connections that begin and do not
// go on, beside a healthy producer and consumer. Afterwards the broker is alive and within its memory, and
// the healthy clients have every record once. Scenarios 51 to 53 of test/README.md.
func TestStorm(t *testing.T) {
	frames, halfOpen := *framesFlag, *halfOpenFlag
	if raceDetector {
		frames, halfOpen = frames/raceShare, halfOpen/raceShare
	}
	b := startTarget(t, "max.connections=12000", "max.connections.per.ip=2000")
	author := createVictim(t, b.Address)
	storm := attack{Address: b.Address, TopicID: author.topicID, Batch: author.batch, APIs: served(t, b.Address), Frames: frames, Seed: *seedFlag}
	h := startHealthy(t, b.Address, "before")
	usesBefore := b.processorShare()
	h.awaitRecords("before", testenv.Volume(20, 1000))
	before := usesBefore()
	b.forgetPeak()

	h.enter("opening")
	left := openHalf(t, b.Address, author, halfOpen)
	await(t, "the half-open connections are there", func() bool { return int(b.Metric("ringlog_network_connections")) >= halfOpen*9/10 })
	h.enter("half-open")
	h.awaitRecords("half-open", testenv.Volume(20, 300))
	h.enter("during")
	began, uses := time.Now(), b.processorShare()
	became := storm.run(t)
	took := time.Since(began)
	t.Logf("%d spoiled frames in %v: %d connections were ended by the broker, %d requests were answered, %d left to wait",
		frames, took.Round(time.Millisecond), became.Ended, became.Answered, became.Waited)
	t.Logf("the broker used %.2f processors meanwhile, %.2f before", uses(), before)
	h.awaitRecords("during", testenv.Volume(20, 50))
	h.enter("elsewhere")
	storm.Address, storm.Frames, storm.Rate = "", frames/testenv.Volume(40, 4), int(float64(frames)/took.Seconds())
	storm.run(t)
	h.awaitRecords("elsewhere", testenv.Volume(20, 50))
	h.enter("after")
	for _, socket := range left {
		_ = socket.Close()
	}
	h.finish()
	h.report("before", "opening", "half-open", "during", "elsewhere")
	t.Logf("healthy p99 during the storm: %.1f times that before, %.1f times that beside the same attackers at work elsewhere",
		h.ratio("during", "before"), h.ratio("during", "elsewhere"))
	b.expectAlive()
	b.expectFramesBack()
	await(t, "the half-open connections are gone", func() bool { return b.Metric("ringlog_network_connections") < 100 })
	malformed := b.Metric(`ringlog_kafka_sessions_closed_total{cause="malformed"}`) + b.Metric(`ringlog_kafka_sessions_closed_total{cause="unsupported"}`)
	if malformed < float64(frames)/4 {
		t.Errorf("the broker counts %v malformed requests of %d: the storm was none", malformed, frames)
	}
}

// storm is an attack with spoiled requests, as its own process makes it.
type storm struct {
	attack
	author author

	ended, answered, waited atomic.Int64
}

// openHalf opens connections from a few addresses and leaves them: silent, in the middle of a length, of a
// header, of a body.
func openHalf(t *testing.T, address string, author author, count int) []net.Conn {
	t.Helper()
	whole := frameOf(author.request(int16(kmsg.Produce), 9), 1)
	cuts := []int{0, 2, 9, len(whole) / 2}
	const perAddress = 1000
	sockets := make([]net.Conn, count)
	var opening sync.WaitGroup
	const openers = 4
	for opener := range openers {
		opening.Go(func() {
			for i := opener; i < count; i += openers {
				socket, err := dial(address, byte(2+i/perAddress))
				if err != nil {
					t.Errorf("half-open connection %d: %v", i, err)
					return
				}
				sockets[i] = socket
				if _, err := socket.Write(whole[:cuts[i%len(cuts)]]); err != nil {
					t.Errorf("half-open connection %d: %v", i, err)
				}
			}
		})
	}
	opening.Wait()
	return slices.DeleteFunc(sockets, func(socket net.Conn) bool { return socket == nil })
}

// send sends spoiled frames by a few clients at a time.
func (s *storm) send() error {
	const clients = 8
	var sending errgroup.Group
	for client := range clients {
		random := rand.New(rand.NewPCG(s.Seed, uint64(client)))
		sending.Go(func() error {
			attacker := &attacker{storm: s, random: random, source: byte(100 + client)}
			defer attacker.hangUp()
			var tick <-chan time.Time
			if s.Rate > 0 {
				ticker := time.NewTicker(clients * time.Second / time.Duration(s.Rate))
				defer ticker.Stop()
				tick = ticker.C
			}
			for range s.Frames / clients {
				if tick != nil {
					<-tick
				}
				if err := attacker.attack(); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return sending.Wait()
}

// attacker is one client that keeps its connection for as long as the broker does.
type attacker struct {
	storm  *storm
	random *rand.Rand
	source byte
	socket *net.TCPConn
	probes int32
}

// attack sends one spoiled frame, with a sound request behind it, and reads until that is answered or the
// broker hangs up.
func (a *attacker) attack() error {
	s := a.storm
	if a.socket == nil {
		socket, err := dial(s.Address, a.source)
		if err != nil {
			return fmt.Errorf("an attacker cannot connect: %w", err)
		}
		a.socket = socket
	}
	api := s.APIs[a.random.IntN(len(s.APIs))]
	version := api.MinVersion + int16(a.random.IntN(int(api.MaxVersion-api.MinVersion)+1))
	mutation := &mutations[a.random.IntN(len(mutations))]
	frame := mutation.spoil(a.random, frameOf(s.author.request(api.ApiKey, version), 1))
	if mutation.hangs {
		// What the broker waits for does not come.
		_, _ = a.socket.Write(frame) // fails when the broker has hung up
		s.waited.Add(1)
		a.hangUp()
		return nil
	}
	a.probes++
	probe := frameOf(at(0, kmsg.NewPtrApiVersionsRequest()), -a.probes)
	if _, err := a.socket.Write(append(frame, probe...)); err != nil {
		s.ended.Add(1)
		a.hangUp()
		return nil
	}
	a.readUntil(-a.probes)
	return nil
}

// answerPatience is how long an attacker waits for an answer: a spoiled request may ask the broker to wait.
const answerPatience = 300 * time.Millisecond

// readUntil reads replies until the one to the probe, or the end.
func (a *attacker) readUntil(probe int32) {
	if err := a.socket.SetReadDeadline(time.Now().Add(answerPatience)); err != nil {
		a.hangUp()
		return
	}
	for {
		reply, err := receive(a.socket)
		switch {
		case ended(err) || err == io.EOF:
			a.storm.ended.Add(1)
			a.hangUp()
			return
		case err != nil:
			a.storm.waited.Add(1)
			a.hangUp()
			return
		case len(reply) >= 4 && int32(binary.BigEndian.Uint32(reply)) == probe:
			a.storm.answered.Add(1)
			return
		}
	}
}

func (a *attacker) hangUp() {
	if a.socket != nil {
		_ = a.socket.Close()
		a.socket = nil
	}
}
