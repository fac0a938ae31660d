package main

import (
	"strings"
	"testing"

	"ringlog/test/kit/ringlogtest"
)

func TestNativeProtocol(t *testing.T) {
	t.Parallel()
	broker, address := ringlogtest.StartNative(t, ringlogtest.Options{})
	k := newKcat(t, broker, 3)
	run := func(want exitCode, input, line string) string {
		t.Helper()
		line = strings.NewReplacer("TOPIC", k.topic, "NATIVE", "--timeout 2m --protocol native --native-addr "+address, "KAFKA", broker.Address).Replace(line)
		output, complaint, code := (script{}).execute(t, strings.NewReader(input), strings.Fields(line)...)
		if code != want {
			t.Fatalf("%s: exit code %d, want %d\n%s", line, code, want, complaint)
		}
		return output
	}
	run(exitOK, "a:1\na:2\n", "produce TOPIC -k : -H h=v -c zstd NATIVE")
	run(exitOK, "", "config set topic TOPIC message.timestamp.type=LogAppendTime -b KAFKA")
	k.produce("a:3\na:4\n", "-K:", "-H", "h=v", "-z", "lz4", "-X", "partitioner=murmur2")
	expect(t, "kcat", k.consume(`%o,%k,%s,%h\n`), "0,a,1,h=v\n1,a,2,h=v\n2,a,3,h=v\n3,a,4,h=v\n")
	expect(t, "native", run(exitOK, "", `consume TOPIC -u end --format %p,%o,%d,%k,%v,%h{%k=%v}\n NATIVE`), k.consume(`%p,%o,%T,%k,%s,%h\n`))
	expect(t, "JSON", run(exitOK, "", "consume TOPIC -u end -f 1h --json NATIVE"), run(exitOK, "", "consume TOPIC -u end --json -b KAFKA"))
	expect(t, "tail", run(exitOK, "", "consume TOPIC -f -2 -n 1 NATIVE"), "3\n")
	expect(t, "group", run(exitOK, "", "consume TOPIC -g g -f -3 -n 1 NATIVE"), "2\n")
	expect(t, "group resumes", run(exitOK, "", "consume TOPIC -g g -u end NATIVE"), "3\n4\n")
	expect(t, "offsets are shared", run(exitOK, "", "consume TOPIC -g g -u end -b KAFKA"), "")
	run(exitOK, "", "perf run latency --rate 200 --duration 200ms --warm-up 0s -b KAFKA NATIVE")
	for _, acks := range []string{"leader", "none"} {
		run(exitOK, "", "perf run latency --rate 200 --duration 200ms --warm-up 0s --set acks="+acks+" -b KAFKA NATIVE")
		if output := run(exitOK, "", "perf produce unsafe --count 10 --json --metrics off --acks "+acks+" NATIVE"); strings.Contains(output, "ack_latency") == (acks == "none") {
			t.Errorf("--acks %s: %s", acks, output)
		}
		if output := run(exitOK, "x\n", "produce unsafe --acks "+acks+" NATIVE"); strings.Contains(output, "offsets unknown") != (acks == "none") {
			t.Errorf("--acks %s: %s", acks, output)
		}
	}
	for _, line := range []string{"perf produce load --partitions 3 --count 777 --stamp NATIVE", "perf consume load NATIVE"} {
		if output := run(exitOK, "", line); !strings.Contains(output, " 777 records,") {
			t.Errorf("%s: %s", line, output)
		}
	}

	run(exitNotFound, "", "perf consume missing NATIVE")
	run(exitNotFound, "x\n", "produce missing NATIVE")
	run(exitNotFound, "x\n", "produce TOPIC -p 9 NATIVE")
	run(exitNotFound, "", "consume TOPIC -f 99 NATIVE")
	run(exitUsage, "", "produce TOPIC --protocol native")
	run(exitUsage, "", "consume TOPIC --protocol http")
	run(exitUnreachable, "", "consume TOPIC --protocol native --native-addr KAFKA")
}
