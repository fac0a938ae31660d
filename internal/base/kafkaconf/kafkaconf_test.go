package kafkaconf

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestParseProperties(t *testing.T) {
	for text, want := range map[string]string{
		`a=\ud83d\uDE00`:       "[{a 😀}]",
		`a=\\ud83d\\ude00`:     `[{a \ud83d\ude00}]`,
		"a=1\\":                "[{a 1}]",
		"a : se\xf1or\na2=${}": "[{a señor} {a2 ${}}]",
	} {
		if got, err := ParseProperties(Decode([]byte(text))); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%q: got %v, %v; want %s", text, got, err, want)
		}
	}
}

func TestExpand(t *testing.T) {
	dir := t.TempDir()
	err := errors.Join(os.Mkdir(dir+"/open", 0o700), os.Mkdir(dir+"/open2", 0o700),
		os.WriteFile(dir+"/open/p", []byte("k = v\\u00e9\nagain=${env:ZONE}\n"), 0o600), os.WriteFile(dir+"/open/line", []byte("text\n"), 0o600),
		os.WriteFile(dir+"/open2/p", []byte("k=closed"), 0o600), os.Symlink("../open2/p", dir+"/open/link"), os.Symlink("line", dir+"/open/mounted"))
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	settings, _ := ParseProperties(`config.providers=env, some,file,dir,any,plugin,broken,nowhere
		config.providers.env.class=` + envClass + `
		config.providers.unlisted.class=` + envClass + `
		config.providers.some.class=` + envClass + `
		config.providers.some.param.allowlist.pattern=Z|ZONE
		config.providers.broken.class=` + envClass + `
		config.providers.broken.param.allowlist.pattern=(
		config.providers.file.class=` + fileClass + `
		config.providers.file.param.allowed.paths=` + filepath.Join(dir, "open") + `
		config.providers.dir.class=` + directoryClass + `
		config.providers.dir.param.allowed.paths=` + filepath.Join(dir, "open") + `
		config.providers.nowhere.class=` + fileClass + `
		config.providers.nowhere.param.allowed.paths=open
		config.providers.any.class=` + fileClass + `
		config.providers.plugin.class=org.example.Vault`)
	p := NewProviders(settings, []string{"ZONE=a", "ZONE2=b", "EMPTY="})
	for value, want := range map[string]string{
		"x-${env:ZONE}-${env::ZONE2}${env:EMPTY}": "x-a-b",
		"${some:ZONE}":                    "a",
		"${file:" + dir + "/open/p:k}":    "vé",
		"${file:open/p:again}":            "${env:ZONE}",
		"${dir:open:line}":                "text\n",
		"${dir:" + dir + "/open:mounted}": "text\n",
		"${any:open2/p:k}":                "closed",
		"${ZONE} $ZONE":                   "${ZONE} $ZONE",
	} {
		if got, err := p.Expand(value); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", value, got, err, want)
		}
	}
	for value, want := range map[string]string{
		"${unlisted:ZONE}":          "does not list",
		"${env:UNSET}":              "is not set",
		"${env:path:ZONE}":          "takes no path",
		"${some:ZONE2}":             "allowlist.pattern does not match",
		"${broken:ZONE}":            "config.providers.broken.param.allowlist.pattern",
		"${plugin:a:b}":             "config.providers.plugin.class",
		"${nowhere:open/p:k}":       "not an absolute path",
		"${file:k}":                 "needs a path",
		"${file:open/none:k}":       "no such file",
		"${file:open/p:other}":      "does not have that key",
		"${file:open2/p:k}":         "outside allowed.paths",
		"${file:open/../open2/p:k}": "outside allowed.paths",
		"${file:open/link:k}":       "outside allowed.paths",
		"${dir:open2:p}":            "outside allowed.paths",
		"${dir:open:../open2/p}":    "not the name of a file",
		"${dir:open:.}":             "not the name of a file",
	} {
		if got, err := p.Expand(value); got != value || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %q, %v; want it unchanged, with %q", value, got, err, want)
		}
	}
}

func TestRedact(t *testing.T) {
	p := NewProviders([]Property{{ProvidersSetting, "e"}, {ProvidersSetting + ".e.class", envClass}}, []string{`A=pa"ss,word`, "B=1"})
	value, _ := p.Expand("${e:A}${e:B}")
	err := p.Redact(fmt.Errorf("line 1: %q or WORD: %w", value, os.ErrInvalid))
	if want := `line 1: "${e:A}1" or ${e:A}: invalid argument`; err.Error() != want || !errors.Is(err, os.ErrInvalid) {
		t.Errorf("got %v, want %s", err, want)
	}
}
