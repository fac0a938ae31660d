package releasetest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"ringlog/test/kit/testenv"
)

const (
	publishedRepository = "git.example.test/team/log"
	// With this suffix, the go command uses git without asking a web server first.
	publishedModule = publishedRepository + ".git"
)

const outsideTest = `package outside

import (
	"testing"

	"` + publishedModule + `/extension"
	"` + publishedModule + `/server/servertest"
)

func TestAppend(t *testing.T) {
	cluster := servertest.Start(t, servertest.Options{Nodes: 3})
	if _, err := cluster.Server(2).Log().Append(t.Context(), "notes", 0, extension.Record{}); err != nil {
		t.Fatal(err)
	}
}
`

// TestPublishUnderAnotherModulePath publishes a copy of the tracked files in a local git repository.
func TestPublishUnderAnotherModulePath(t *testing.T) {
	testenv.SoakOnly(t)
	source, repository := sourceDir(t), t.TempDir()
	git := func(arguments ...string) string {
		return output(t, "", slices.Concat([]string{"env", "GIT_CONFIG_GLOBAL=/dev/null", "git", "-C", repository,
			"-c", "user.name=Test", "-c", "user.email=test@example.test", "-c", "gc.auto=0"}, arguments)...)
	}
	output(t, "", "sh", "-c", `cd "$0" && git ls-files -z | tar -cf - --null -T - | tar -xof - -C "$1"`, source, repository)
	git("init")
	git("add", "--force", ".")
	git("commit", "-m", "Copy")

	script := filepath.Join(repository, "tools/set-module-path.sh")
	expectRejected := func(path, reason string) {
		if text, err := exec.Command(script, path).CombinedOutput(); err == nil || !strings.Contains(string(text), reason) {
			t.Fatalf("%q: got %v, %s; want %q", path, err, text, reason)
		}
	}
	expectRejected("https://example.test/log", "without a scheme")
	expectRejected("example.test/log/v2", "major version")
	output(t, "", script, publishedModule)
	expectRejected("example.test/log", "uncommitted changes")
	git("commit", "-am", "Set the module path")
	git("tag", "v0.1.0")

	// Any other string in the product could be stored or sent.
	importOrComment := regexp.MustCompile(`^\s*(//.*|(\w+ )*"[^"]+"( +//.*)?)\n?$`)
	for line := range strings.Lines(git("grep", "-hF", publishedModule, "--", "*.go", ":!*_test.go", ":!test*", ":!tools")) {
		if !importOrComment.MatchString(line) {
			t.Errorf("the script changed more than an import: %s", line)
		}
	}
	for line := range strings.Lines(git("grep", "-E", "go get|go mod edit", "--", "docs", "README.md")) {
		if !strings.Contains(line, "go get "+publishedModule) {
			t.Errorf("outdated instructions: %s", line)
		}
	}

	t.Run("Checks", func(t *testing.T) {
		t.Parallel()
		output(t, "", "go", "-C", filepath.Join(repository, "examples"), "list", "-test", "-deps", "./...")
		output(t, "", "go", "-C", repository, "test", "-vet=off", "./test/lint")
		output(t, "", "env", "RINGLOG_SOAK=", "go", "-C", repository, "test", "-vet=off", "./test/releasetest", "-run", "KeepsTheGoAPI")
	})
	t.Run("Install", func(t *testing.T) {
		t.Parallel()
		installPublished(t, repository)
	})
}

func TestSetModulePathRejectsAnUntrackedCopy(t *testing.T) {
	testenv.DependOn(t, filepath.Join(sourceDir(t), "tools/set-module-path.sh"))
	repository := t.TempDir()
	output(t, "", "sh", "-ec", `mkdir "$1/tools"; cp "$0/tools/set-module-path.sh" "$1/tools"; cp "$0/go.mod" "$1"; cd "$1"
		export GIT_CONFIG_GLOBAL=/dev/null; git init; git -c user.name=Test -c user.email=test@example.test commit --allow-empty -m Other`,
		sourceDir(t), repository)
	text, err := exec.Command(filepath.Join(repository, "tools/set-module-path.sh"), publishedModule).CombinedOutput()
	if err == nil || !strings.Contains(string(text), "tracks go.mod") {
		t.Errorf("got %v, %s", err, text)
	}
}

// installPublished uses an empty module cache, for which the user's cache is the proxy.
func installPublished(t *testing.T, repository string) {
	output(t, "", "go", "-C", repository, "list", "-deps", "./cmd/ringlog") // downloads what the user's cache lacks
	proxy := filepath.Join(strings.TrimSpace(output(t, "", "go", "env", "GOMODCACHE")), "cache/download")
	outside := t.TempDir()
	goCommand := []string{"env", "GOMODCACHE=" + t.TempDir(), "GOBIN=" + outside, "GOFLAGS=-trimpath -modcacherw", "CGO_ENABLED=0", "GOWORK=off",
		"GOPROXY=file://" + proxy, "GONOPROXY=" + publishedModule, "GOSUMDB=off", "GIT_ALLOW_PROTOCOL=file:https", "GOGC=400",
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://" + repository + ".insteadOf", "GIT_CONFIG_VALUE_0=https://" + publishedRepository,
		"go", "-C", outside}
	runGo := func(arguments ...string) string { return output(t, "", slices.Concat(goCommand, arguments)...) }

	runGo("install", publishedModule+"/cmd/ringlog@latest")
	number, err := os.ReadFile(filepath.Join(moduleRoot, "cmd/ringlog/VERSION"))
	must(t, err)
	if version := output(t, "", filepath.Join(outside, "ringlog"), "version"); !strings.HasPrefix(version, "ringlog v"+string(number)) {
		t.Errorf("the installed command reports %q", version)
	}
	must(t, os.WriteFile(filepath.Join(outside, "outside_test.go"), []byte(outsideTest), 0o644))
	runGo("mod", "init", "outside")
	runGo("mod", "edit", "-require", publishedModule+"@v0.1.0")
	if result := runGo("test", "-mod=mod", "-vet=off", "-v"); !strings.Contains(result, "--- PASS: TestAppend") {
		t.Errorf("the outside module's test printed:\n%s", result)
	}
}
