package jaas

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

type options = map[string]string

// The results are those of Kafka 4.4's JaasContext.
func TestEntriesThatKafkaAccepts(t *testing.T) {
	for text, want := range map[string]options{
		`M required bo="north3" /* bo="south2" temp="guest1" */;`: {"bo": "north3"},
		"M required a=\"x\" // b=\"y\"\n c=\"z\";":                {"a": "x", "c": "z"},
		"M required a=\"x\" / b=\"y\"\r c=\"z\";":                 {"a": "x", "c": "z"},
		"M required /\n a=\"x\"\n;":                               {},
		`/* a="x" */ M Optional; // b="y"`:                        {},
		`M required /*/ a="x" **/ b/**/=/**/y;`:                   {"b": "y"},
		`M required "user_a@b.test"="x" 'c d' = 'y"';`:            {"user_a@b.test": "x", "c d": `y"`},
		`M required a="/* x */ // ;=#";`:                          {"a": "/* x */ // ;=#"},
		`M required a="\\\"\n\t\101\477\8\u0041";`:                {"a": "\\\"\n\tA'78u0041"},
		`M required a=se$ñor_1.2-3 b="";`:                         {"a": "se$ñor_1.2-3", "b": ""},
		`M required a="x" a="y";`:                                 {"a": "y"},
		"M required a=\"open\n;":                                  {"a": "open"},
	} {
		entry, err := Parse(text)
		if err != nil || entry.Module != "M" || !maps.Equal(entry.Options, want) || !maps.Equal(Options(text), want) {
			t.Errorf("%q: got %q, %v; want %q", text, entry, err, want)
		}
	}
}

func TestEntriesThatKafkaRejectsKeepTheOptionsOutsideComments(t *testing.T) {
	for text, want := range map[string]options{
		``:                                     {},
		`a="x"`:                                {"a": "x"},
		`M required a="x" /* b="y" */`:         {"a": "x"},
		`M required a="x" /* b="y";`:           {"a": "x"},
		`M required a="x" // b="y";`:           {"a": "x"},
		`M required a="x" # b="y";`:            {"a": "x"},
		`M required a="x"; b="y" //c="z"`:      {"a": "x", "b": "y"},
		`M required a=1234 b@c=p#s/s=;`:        {"a": "1234", "b@c": "p#s/s="},
		`M required a=ab//cd b="y";`:           {"a": "ab//cd"},
		`M required a=1/* b="y" */ c=/p;`:      {"a": "1/*", "c": "/p"},
		`M required a=/* b="y" */"x"`:          {"a": "x"},
		`M required a="x" b="open;`:            {"a": "x"},
		`"M required a="x" /* b="y" */ c=z;"`:  {"a": "x", "c": "z"},
		`M required s/a="x" b#c="y" d="z";`:    {"s/a": "x", "b#c": "y", "d": "z"},
		`M required/* b="y" */ a/* c="z" */=1`: {"a": "1"},
		`M required a=1 s/a//b="y" c="z";`:     {"a": "1"},
		`M required# b="y";`:                   {},
		`M required/ b="y";`:                   {},
		`M mandatory a="x"; N required b="y";`: {"a": "x", "b": "y"},
	} {
		if _, err := Parse(text); err == nil || !maps.Equal(Options(text), want) {
			t.Errorf("%q: got %q, %v; want %q and an error", text, Options(text), err, want)
		}
	}
}

func FuzzOptionsSurviveText(f *testing.F) {
	f.Add(`M required a="\\\"\n\r\1" "b c"='"' /* d */;`)
	f.Add(`a=x/* b="`)
	f.Fuzz(func(t *testing.T, text string) {
		want := Options(text)
		if got, err := Parse(Entry{PlainModule, want}.Text()); err != nil || !maps.Equal(got.Options, want) {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	})
}

func readFile(t *testing.T, text, variable string) (File, error) {
	path := filepath.Join(t.TempDir(), "jaas.conf")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return ReadFile([]string{strings.NewReplacer("OPTION", "-D"+FileProperty, "PATH", path).Replace(variable)})
}

func TestFileSections(t *testing.T) {
	file, err := readFile(t, "\uFEFF// users\r\nKafkaServer {\r\n"+
		scramModule+` required user_c="scram";`+PlainModule+` required user_a="${secret}" // user_b="old"`+"\r\n;"+
		PlainModule+` sufficient user_a="second" user_d=w*rd; };
		outside.KafkaServer { `+PlainModule+` required user_e="${{x}}"; };
		/* inside.KafkaServer { M required; }; */ KafkaClient { M required username="u"; };`,
		"KAFKA_OPTS=-Xmx1g OPTION=PATH -Dsecret=s3")
	if err != nil {
		t.Fatal(err)
	}
	for listener, want := range map[string]options{"INSIDE": {"user_a": "s3", "user_d": "w*rd"}, "OUTSIDE": {"user_e": "${{x}}"}} {
		if got, _ := Merge(file.ServerSection(listener), PlainModule); !maps.Equal(got.Options, want) {
			t.Errorf("%s: got %q, want %q", listener, got.Options, want)
		}
	}
	if got := fmt.Sprint(file.ClientSection()); got != "[{M map[username:u]}]" {
		t.Errorf("client section: %s", got)
	}
}

func TestWaysToNameTheFile(t *testing.T) {
	for _, variable := range []string{
		"KAFKA_OPTS=OPTION==PATH", "KAFKA_OPTS=OPTION=file:PATH", "KAFKA_OPTS=OPTION=file://PATH", `KAFKA_OPTS="OPTION=PATH"`,
		`KAFKA_OPTS=OPTION="PATH" -Da=b`, "KAFKA_OPTS=OPTION=/other\nOPTION=PATH\n",
	} {
		if file, err := readFile(t, "KafkaServer { M required; };", variable); err != nil || len(file.ServerSection()) != 1 {
			t.Errorf("%s: got %v, %v", variable, file, err)
		}
	}
	if file, err := readFile(t, "", "KAFKA_OPTS=-Xmx1g"); file != nil || err != nil {
		t.Errorf("no option: got %v, %v", file, err)
	}
}

func TestFileErrorsNameTheLineAndNoPassword(t *testing.T) {
	for text, want := range map[string]string{
		"S {\nM required a=\"secret\"\n};":     `:3: expected name="value"`,
		"S {\nM required a='secret';\n};":      `:2: expected name="value"`,
		"S {\nM required a=\"${secret}\";\n};": ":2: ${...} names a system property",
		"S {\nM required a=\"secret\";\n}":     ":3: expected a semicolon",
		"S { M required; };\nS {};":            ":2: a section appears twice",
		"S { M required;":                      ":1: expected a login module",
		`M required a="secret";`:               ":1: expected the name of a section",
	} {
		if _, err := readFile(t, text, "KAFKA_OPTS=OPTION=PATH"); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
