package chaos

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"ringlog/admin/drill"
)

var pythonFlag = flag.String("python", "../../bin/clients/python/bin/python", "a Python with confluent-kafka, for the librdkafka producer; empty leaves it out")

// librdkafka is the producer in testdata/producer.py. Unlike the Go clients, it pipelines its retries.
type librdkafka struct {
	mu      sync.Mutex
	sent    int
	pending map[int]func(offset int64, err error) // nil after the process has exited
}

var errProducerExited = errors.New("the librdkafka producer has exited")

// startLibrdkafka adds the producer to a run, until ctx ends.
func startLibrdkafka(ctx context.Context, t *testing.T, r *drill.Run) error {
	if *pythonFlag == "" {
		return nil
	}
	command := exec.CommandContext(ctx, *pythonFlag, "testdata/producer.py", strings.Join(r.Brokers(), ","), drill.Topic)
	command.Stderr = os.Stderr
	input, inputErr := command.StdinPipe()
	output, outputErr := command.StdoutPipe()
	if err := errors.Join(inputErr, outputErr, command.Start()); err != nil {
		return fmt.Errorf("cannot start librdkafka (run `tools/install-clients.sh bin/clients python`): %w", err)
	}
	p := librdkafka{pending: map[int]func(int64, error){}}
	var reader sync.WaitGroup
	t.Cleanup(reader.Wait)
	reader.Go(func() {
		for {
			var number int
			var offset int64
			if _, err := fmt.Fscanln(output, &number, &offset); err != nil {
				break
			}
			p.acknowledge(number, offset)
		}
		if err := command.Wait(); ctx.Err() == nil {
			t.Errorf("%v: %v", errProducerExited, err)
		}
		p.failPending()
	})
	r.StartProducer("librdkafka", func(partition int32, key, value []byte, done func(int64, error)) {
		fmt.Fprintf(input, "%d %d %s %s\n", p.add(done), partition, key, value) // fails only if the process exits
	})
	return nil
}

func (p *librdkafka) add(done func(int64, error)) (number int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sent++; p.pending == nil {
		done(-1, errProducerExited)
	} else {
		p.pending[p.sent] = done
	}
	return p.sent
}

func (p *librdkafka) acknowledge(number int, offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pending[number](offset, nil)
	delete(p.pending, number)
}

func (p *librdkafka) failPending() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, done := range p.pending {
		done(-1, errProducerExited)
	}
	p.pending = nil
}
