package main

import (
	"bufio"
	"io"
	"strings"
	"testing"
	"time"

	"ringlog/test/kit/ringlogtest"
)

// The bootstrap user has two credentials, and here deletes itself.
func TestConsumersOfADeletedUserExit(t *testing.T) {
	t.Parallel()
	const login = " -X user=admin -X pass=secret"
	broker, native := ringlogtest.StartNative(t, ringlogtest.Options{Flags: []string{"--set", "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT",
		"--set", "ringlog.bootstrap.user=admin:secret", "--set", "offsets.topic.num.partitions=1"}})
	s := consumeSite{t: t, address: broker.Address, topic: "orders"}
	s.run(exitOK, "", "topic create TOPIC"+login)
	s.run(exitOK, "first\n", "produce TOPIC"+login)

	type result struct {
		complaint string
		code      exitCode
	}
	natively := " --protocol native --native-addr " + native
	results := map[string]chan result{}
	for _, flags := range []string{"", natively, natively + " --queue jobs"} {
		printed, output := io.Pipe()
		ended := make(chan result, 1)
		results[flags] = ended
		go func() {
			defer output.Close()
			var complaint strings.Builder
			arguments := strings.Fields("consume orders --timeout 5s --wait 2m -b " + broker.Address + login + flags)
			code := run(t.Context(), environment{output: output, errorOutput: &complaint, variable: func(string) string { return "" }}, arguments)
			ended <- result{complaint.String(), code}
		}()
		if line, _ := bufio.NewReader(printed).ReadString('\n'); line != "first\n" {
			t.Fatalf("consume%s: %+v", flags, <-ended)
		}
	}

	_, warning := s.run(exitOK, "", "user delete admin"+login)
	requireAll(t, warning, "only user that can change users and ACLs")
	s.run(exitRefused, "", "topic list -X sasl.mechanism=SCRAM-SHA-512"+login)
	deadline := time.After(patience)
	for flags, ended := range results {
		select {
		case got := <-ended:
			if got.code != exitRefused || !strings.Contains(got.complaint, "check the user") {
				t.Errorf("consume%s: %+v", flags, got)
			}
		case <-deadline:
			t.Fatalf("consume%s has not ended", flags)
		}
	}
}
