package securitytest

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"ringlog/test/kit/ringlogtest"
)

func TestTopicAlterFailsOnHiddenTopic(t *testing.T) {
	t.Parallel()
	f := start(t)
	check(os.WriteFile(f.path("client"), []byte("ssl.truststore.location="+f.path("ca")+"\nsasl.username=alice\nsasl.password="+password), 0o600))
	for _, change := range []string{"--set retention.ms=1ms", "--unset retention.ms", "--partitions 2 --yes", "--partitions 2 --dry-run"} {
		arguments := append([]string{"topic", "alter", name, "--brokers", f.sasl, "--command-config", f.path("client")}, strings.Fields(change)...)
		output, err := exec.Command(ringlogtest.Binary(t), arguments...).CombinedOutput()
		t.Logf("%s: %s", change, output)
		if err == nil || !strings.Contains(string(output), "TOPIC_AUTHORIZATION_FAILED") {
			t.Errorf("%s does not report the denial: %v", change, err)
		}
	}
}
