package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/test/kit/ringlogtest"
)

func TestProducePlacesKeysAsKcatDoes(t *testing.T) {
	t.Parallel()
	broker, native := ringlogtest.StartNative(t, ringlogtest.Options{})
	k := newKcat(t, broker, 7)
	file := filepath.Join(t.TempDir(), "kcat.properties")
	if err := os.WriteFile(file, []byte("security.protocol=PLAINTEXT\nsasl.mechanisms=PLAIN\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := terminal{t, script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address, "RINGLOG_COMMAND_CONFIG": file}}}
	const keys = 30
	placed := 0
	for name := range partitioners {
		if name == "random" {
			continue
		}
		var input strings.Builder
		for i := range keys {
			fmt.Fprintf(&input, "%s-%d:\n", name, i)
		}
		k.produce(input.String(), "-K:", "-X", "partitioner="+name)
		for _, protocol := range []string{"", " --protocol native --native-addr " + native} {
			s.expect("produce "+k.topic+" -k : -X partitioner="+name+protocol, input.String(), exitOK)
			s.expect("produce "+k.topic+" -k :"+protocol, "ambiguous:\n", exitUsage, "partitioner=consistent_random")
		}
		placed += keys
	}
	places := map[string]bool{}
	for line := range strings.Lines(k.consume(`%k %p\n`)) {
		places[line] = true
	}
	if len(places) != placed {
		t.Errorf("%d keys are in %d places", placed, len(places))
	}
	s.expect("produce "+k.topic, "without a key\n", exitOK)
	s.expect("produce "+k.topic+" -X partitioner=random -k :", "any:\n", exitOK)
	s.expect("produce "+k.topic+" -p 1 -k :", "chosen:\n", exitOK)
}
