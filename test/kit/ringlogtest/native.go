package ringlogtest

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ringlog/internal/base/porttest"
)

// StartNative is Start with the native protocol enabled. It also returns the native address.
func StartNative(t testing.TB, options Options) (*Broker, string) {
	t.Helper()
	address := fmt.Sprintf("127.0.0.1:%d", porttest.Take(t, 1)[0])
	options.Flags = append([]string{"--native-addr", address}, options.Flags...)
	return Start(t, options), address
}

// MainWithExampleBroker is SmokeMain for a package whose Example functions need a broker. Its native address is in
// NATIVE_BROKER while the tests run.
func MainWithExampleBroker(m *testing.M) {
	smoke = true
	if flag.Parse(); flag.Lookup("test.run").Value.String() == "^$" { // only benchmarks or fuzzing
		Main(m)
	}
	if binary.once.Do(build); binary.err != nil {
		panic(binary.err)
	}
	defer os.RemoveAll(binary.directory)
	broker := exec.Command(binary.path, "serve", "--data-dir", filepath.Join(binary.directory, "data"), "--kafka-addr", "127.0.0.1:0",
		"--native-addr", "127.0.0.1:0", "--admin-addr", "off", "--memory", "256MiB", "--journal-bytes", "4MiB")
	log, err := broker.StderrPipe()
	if err == nil {
		err = broker.Start()
	}
	if err != nil {
		panic(err)
	}
	defer broker.Wait()
	defer broker.Process.Kill()
	os.Setenv("NATIVE_BROKER", awaitNativeAddress(log))
	go io.Copy(io.Discard, log)
	m.Run()
}

func awaitNativeAddress(log io.Reader) string {
	started := regexp.MustCompile(`name=NATIVE address=(\S+)`)
	var seen []string
	for lines := bufio.NewScanner(log); lines.Scan(); seen = append(seen, lines.Text()) {
		if match := started.FindStringSubmatch(lines.Text()); match != nil {
			return match[1]
		}
	}
	panic("ringlogtest: the broker did not start:\n" + strings.Join(seen, "\n"))
}
