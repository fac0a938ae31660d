package hostiletest

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/test/kit/loopfs"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// attackVariable holds an attack as JSON, in the environment of a process of this package that is to make it.
const attackVariable = "RINGLOG_HOSTILE_ATTACK"

// TestMain runs the tests, or, in a process that attack has started, the attack.
func TestMain(m *testing.M) {
	if order := os.Getenv(attackVariable); order != "" {
		if err := obey(order); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	if testenv.Soak() {
		loopfs.Isolate() // for TestOverload
	}
	os.Unsetenv("GOGC") // the bounds on the brokers' memory assume Go's default
	ringlogtest.Main(m)
}

// attack is what the attackers of a storm are told.
type attack struct {
	Address string // of the broker; empty: of a listener of their own that does next to nothing
	TopicID [16]byte
	Batch   []byte
	APIs    []kmsg.ApiVersionsResponseApiKey
	Frames  int
	Rate    int // frames a second of all attackers together; 0 is as fast as they can
	Seed    uint64
}

// outcome is what became of an attack.
type outcome struct {
	Ended, Answered, Waited int64
}

// run makes the attack from a process of its own. The attackers share the processors with the broker and its healthy clients anyway; in
// one process these would share a Go scheduler and a collector with them too, and wait for that and not for the broker.
func (a attack) run(t *testing.T) (o outcome) {
	t.Helper()
	order, err := json.Marshal(a)
	if err != nil {
		t.Fatal(err)
	}
	command := exec.CommandContext(t.Context(), os.Args[0])
	command.Env = append(os.Environ(), attackVariable+"="+string(order))
	command.Stderr = os.Stderr
	output, err := command.Output()
	if err == nil {
		err = json.Unmarshal(output, &o)
	}
	if err != nil {
		t.Fatalf("the attackers: %v", err)
	}
	return o
}

// obey makes an attack in this process, and prints what became of it.
func obey(order string) error {
	var a attack
	if err := json.Unmarshal([]byte(order), &a); err != nil {
		return err
	}
	if a.Address == "" {
		address, stop, err := startSink()
		if err != nil {
			return err
		}
		defer stop()
		a.Address = address
	}
	s := &storm{attack: a, author: author{topicID: a.TopicID, batch: a.Batch}}
	if err := s.send(); err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(outcome{s.ended.Load(), s.answered.Load(), s.waited.Load()})
}
