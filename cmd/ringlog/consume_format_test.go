package main

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// expectComplaint checks that standard error contains want, or is empty if that is.
func expectComplaint(t *testing.T, what, complaint, want string) {
	t.Helper()
	if !strings.Contains(complaint, want) || want == "" && complaint != "" {
		t.Errorf("%s: standard error is %q, want %q", what, complaint, want)
	}
}

// produceFormatSamples writes records with text, with nulls and with empty fields.
func produceFormatSamples(s consumeSite) {
	at := time.UnixMilli(1777636807000)
	headers := []kgo.RecordHeader{{Key: "a", Value: []byte("1")}, {Key: "null"}, {Key: "empty", Value: []byte{}}}
	s.check(s.client().ProduceSync(s.t.Context(), &kgo.Record{Key: []byte("k"), Value: []byte("paid"), Headers: headers, Timestamp: at},
		&kgo.Record{Timestamp: at}, &kgo.Record{Key: []byte{}, Value: []byte{}, Timestamp: at}).FirstErr())
}

func TestFormatOfKcatPrintsWhatKcatPrints(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("kcat"); err != nil {
		t.Skip(kcatMissing)
	}
	overBothProtocols(t, map[string]func(consumeSite){"kcat": func(s consumeSite) {
		produceFormatSamples(s)
		for _, template := range []string{`%t[%p]@%o,%T,%K:%k,%S:%s,%h\n`, `%R%s`, `{"at":%T,"headers":"%h"}\t100%%s\x21\r\n`} {
			want, err := exec.CommandContext(s.t.Context(), "kcat", "-b", s.address, "-C", "-t", s.topic, "-p", "0", "-c", "3", "-q", "-f", template).Output()
			s.check(err)
			output, complaint := s.run(exitOK, "", "consume TOPIC -u end --format "+template)
			expect(s.t, template, output, string(want))
			expectComplaint(s.t, template, complaint, "")
		}
	}})
}

func TestFormatOfRpkKeepsItsMeaning(t *testing.T) {
	t.Parallel()
	overBothProtocols(t, map[string]func(consumeSite){"rpk": func(s consumeSite) {
		produceFormatSamples(s)
		length := map[string]string{"rpk-kafka": "9", "rpk-native": "10"}[s.topic]
		for _, c := range [][3]string{
			{"%T,", length + "," + length + ",", "%T"},
			{"%T:%v,", length + ":paid," + length + ":,", "%T"},
			{"%T{ascii},", length + "," + length + ",", ""},
			{"%%T%o", "%T0%T1", ""},
			{"%K,", "1,0,", "%K"},
			{"%K:%V,", "1:4,0:0,", ""},
			{"%d{strftime[%T/%S]},", "12:00:07/07,12:00:07/07,", ""},
			{"%h{%k=%s;}%s{hex},", "a=1;null=;empty=;70616964,,", ""},
			{"%v:%h;", "paid:a=1,null=NULL,empty=;:;", ""},
			{"%V{encoded}:%v{hex},", "8:70616964,0:,", ""},
		} {
			output, complaint := s.run(exitOK, "", "consume TOPIC -n 2 --format "+c[0])
			expect(s.t, c[0], output, c[1])
			expectComplaint(s.t, c[0], complaint, c[2])
		}
		rejected := []string{"%]", "%s%", "%q", "%v{", "%h{%k"}
		if s.protocol != "" {
			rejected = append(rejected, "%e", "%a{compression}")
		}
		for _, template := range rejected {
			s.run(exitUsage, "", "consume TOPIC -n 1 --format "+template)
		}
	}})
}
