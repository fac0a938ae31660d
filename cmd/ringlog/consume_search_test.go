package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"ringlog/test/kit/ringlogtest"
)

func TestConsumeSearch(t *testing.T) {
	t.Parallel()
	broker, address := ringlogtest.StartNative(t, ringlogtest.Options{Flags: []string{"--set", "group.initial.rebalance.delay.ms=0"}})
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/down") {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprintf(w, `{"schema":%q}`, `{"type":"record","name":"R","fields":[{"name":"n","type":"long"}]}`)
	}))
	t.Cleanup(registry.Close)
	run := func(t *testing.T, want exitCode, input, line string) string {
		t.Helper()
		line = strings.ReplaceAll(line, "REGISTRY", "--schema-registry "+registry.URL) + " --timeout 2m -b " + broker.Address
		output, complaint, code := (script{}).execute(t, strings.NewReader(input), splitArguments(line)...)
		if code != want {
			t.Fatalf("%s: exit code %d, want %d\n%s", line, code, want, complaint)
		}
		return output
	}

	t.Run("manual", func(t *testing.T) {
		t.Parallel()
		page, err := os.ReadFile("../../docs/applications/search.md")
		commands := regexp.MustCompile("(?m)^\\$ ringlog (.*)\n([^$`]*)").FindAllStringSubmatch(string(page), -1)
		filters := regexp.MustCompile("(?m)^\\| `(.*)` \\| ([abc ]+)\\|$").FindAllStringSubmatch(string(page), -1)
		if len(commands) == 0 || len(filters) == 0 {
			t.Fatalf("found no examples: %v", err)
		}
		run(t, exitOK, "", "topic create orders --partitions 1")
		run(t, exitOK, commands[0][2], "produce orders -k ' ' -H source=web")
		for _, c := range commands {
			expect(t, c[1], run(t, exitOK, "", c[1]), c[2])
		}
		for _, f := range filters {
			expect(t, f[1], run(t, exitOK, "", "consume orders -u end --format '%k ' --filter '"+f[1]+"'"), f[2])
		}
	})

	t.Run("type errors", func(t *testing.T) {
		t.Parallel()
		const good = `{"sum":30}` + "\n" + `{"sum":30.5}` + "\n"
		run(t, exitOK, "", "topic create sums --partitions 1")
		run(t, exitOK, `{"sum":"n/a"}`+"\n{}\n"+`{"sum":[1]}`+"\n"+good, "produce sums")
		const first = ", so matches may be missing; the first is at offset 0 of sums, partition 0: cannot apply * to string and int"
		const warning = "--filter had a type error on 2 records" + first
		for _, c := range []struct{ flags, output, complaint string }{
			{"-u end", good, "warning: " + warning + "\n"},
			{"-n 2", good, "warning: --filter had a type error on 1 record" + first + "\nwarning: " + warning + "\n"},
			{"-u 3 --json", "", `{"warning":"` + warning + `","type_errors":2}` + "\n"},
			{"-u end -g sums", good, "warning: " + warning + "\n"},
			{"-u end -g sums", "", ""},
		} {
			output, complaint, code := script{}.execute(t, nil, strings.Fields("consume sums --filter value.sum*2>50 --timeout 2m -b "+broker.Address+" "+c.flags)...)
			if code != exitOK || output != c.output || complaint != c.complaint {
				t.Errorf("%s: exit code %d, %q and %q", c.flags, code, output, complaint)
			}
		}
	})

	t.Run("blank lines with a schema", func(t *testing.T) {
		t.Parallel()
		run(t, exitOK, "", "topic create spaced --partitions 1")
		for _, c := range [][2]string{
			{"--value-schema-id 1", "\uFEFF\r\n{\"n\":1}\r\n \t\r\n\n{\n  \"n\": 2\n}\n\n"},
			{`--value-schema-id 1 -k \t`, "\t\na\t{\"n\":3}\n\n"},
			{`--key-schema-id 1 -k \t`, "\t\n{\"n\":4}\tplain\n"},
			{"--value-schema-id 1 --key k --empty-as-null", " \n\n"},
			{`--key-schema-id 1 --key {"n":5}`, "\n"},
		} {
			arguments := strings.Fields("produce spaced --timeout 2m --schema-registry " + registry.URL + " -b " + broker.Address + " " + c[0])
			if _, complaint, code := (script{}).execute(t, strings.NewReader(c[1]), arguments...); code != exitOK {
				t.Errorf("%s: %s", c[0], complaint)
			}
		}
		for input, cause := range map[string]error{"{\"n\":1}\r{\"n\":2}\r": errBareCR, "[\n{\"n\":1}\n]": errArrayInput} {
			arguments := strings.Fields("produce spaced --timeout 2m --value-schema-id 1 --schema-registry " + registry.URL + " -b " + broker.Address)
			if _, complaint, code := (script{}).execute(t, strings.NewReader(input), arguments...); code != exitFailed || !strings.Contains(complaint, cause.Error()) {
				t.Errorf("%q: exit code %d, %s", input, code, complaint)
			}
		}
		expect(t, "records", run(t, exitOK, "", "consume spaced -u end --format <%k|%v> REGISTRY"), `<|{"n":1}><|{"n":2}><a|{"n":3}><{"n":4}|plain><k|><{"n":5}|>`)
	})

	const one, two, three, avro = "{\"n\":1}\n", "{\"n\":2}\n", "{\"n\":3}\n", "\x00\x00\x00\x00\x01\x04\n"
	run(t, exitOK, "", "topic create mixed --partitions 1")
	run(t, exitOK, one+avro+three, "produce mixed")
	for _, flags := range []string{"--queue q --search x", "--queue q --filter true", "--filter n", "--key-format xml", "--value-format registry", "--schema-registry x"} {
		run(t, exitUsage, "", "consume mixed -u end "+flags)
	}
	exported := run(t, exitOK, "", "consume mixed -u end --json REGISTRY")
	run(t, exitOK, "", "topic create copy --partitions 1")
	run(t, exitOK, exported, "produce copy --input json")
	expect(t, "the copy", run(t, exitOK, "", "consume copy -u end"), one+avro+three)
	run(t, exitFailed, strings.Replace(exported, `"value_decoded":{"n":2}`, `"value_decoded":{"n":4}`, 1), "produce copy --input json")
	for _, c := range [][3]string{{"invalid", "", avro}, {registry.URL, "--filter value.n==2", avro}, {registry.URL, "--value-format auto", two}} {
		shell := script{variables: map[string]string{registryVariable: c[0]}}
		output, complaint, _ := shell.execute(t, nil, strings.Fields("consume mixed -f 1 -n 1 -u end --timeout 2m -b "+broker.Address+" "+c[1])...)
		expect(t, c[1]+complaint, output, c[2])
	}
	for name, protocol := range map[string]string{"kafka": "", "native": " --protocol native --native-addr " + address} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(t, exitOK, "", "config set group q"+name+" share.auto.offset.reset=earliest")
			for _, c := range []struct {
				flags, output string
				code          exitCode
			}{
				{"-u end", one + avro + three, exitOK},
				{"-n 1 --filter value.n>1 REGISTRY", two, exitOK},
				{"-u end --search absent REGISTRY", "", exitOK},
				{"-u end --filter value.n>1", three, exitFailed},
				{"-u end REGISTRY/down", one + "000000000104\n" + three, exitFailed},
				{"-u end --filter value.n>0 REGISTRY/down -g " + name, one, exitFailed},
				{"-u end --filter value.n<3 REGISTRY -g " + name, two, exitOK},
				{"-u end -g " + name, "", exitOK},
				{"-n 3 REGISTRY/down --queue q" + name, one, exitFailed},
			} {
				expect(t, c.flags, run(t, c.code, "", "consume mixed "+c.flags+protocol), c.output)
			}
			if rest := run(t, exitOK, "", "consume mixed -u end REGISTRY --queue q"+name); rest != two+three && rest != three+two {
				t.Errorf("the queue still held %q", rest)
			}
		})
	}
}
