package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
)

// securityGuideBlock returns the first block of code that contains text, in the security guide or the lockout recipe.
func securityGuideBlock(t *testing.T, text string) string {
	for _, name := range []string{"guide/security.md", "operating/lockout.md"} {
		page, err := os.ReadFile("../../docs/" + name)
		if err != nil {
			t.Fatal(err)
		}
		for _, block := range fencedCode.FindAllStringSubmatch(string(page), -1) {
			if strings.Contains(block[2], text) {
				return block[2]
			}
		}
	}
	t.Fatalf("no block has %q", text)
	return ""
}

func TestLockoutRecipeAndClientFiles(t *testing.T) {
	t.Parallel()
	dir := ringlogtest.KeptOnFailure(t)
	cluster, err := devcluster.New(devcluster.Options{Binary: ringlogtest.Binary(t), Dir: dir, Nodes: 3, BasePort: ringlogtest.ClusterPorts(t), Secure: true,
		Settings: []string{"ringlog.journal.bytes=4MiB"}})
	if err != nil {
		t.Fatal(err)
	}
	node, other := cluster.Nodes[1], cluster.Nodes[2] // with different passwords; at least one is not the controller
	for _, setting := range regexp.MustCompile(`(?m)^ *"(.*)" = .(.*).$`).FindAllStringSubmatch(securityGuideBlock(t, "user_admin"), -1) {
		node.Argv = append(node.Argv, "--set", setting[1]+"="+setting[2])
		other.Argv = append(other.Argv, "--set", setting[1]+"="+strings.Replace(setting[2], "TEMPORARY", "OTHER", 1))
	}
	defer cluster.Kill()
	if err := cluster.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	java, librdkafka := filepath.Join(dir, "java.properties"), filepath.Join(dir, "kcat.properties")
	local := strings.NewReplacer("ca.pem", filepath.Join(filepath.Dir(cluster.ClientConfig), "ca.pem"), "log1:9092", node.Kafka, "client.properties", java)
	for path, text := range map[string]string{java: "ssl.truststore.type=PEM", librdkafka: "ssl.ca.location"} {
		if err := os.WriteFile(path, []byte(local.Replace(securityGuideBlock(t, text))), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	recipe := local.Replace(invocation.FindStringSubmatch(shellSimplifier.Replace(securityGuideBlock(t, "pass=TEMPORARY")))[1])
	rejections := ""
	for _, line := range []string{recipe, strings.NewReplacer(node.Kafka, other.Kafka, "TEMPORARY", "OTHER").Replace(recipe)} {
		if output, code := runLine(t, line, "PASSWORD\n"); code != exitOK {
			t.Fatal(output)
		}
		output, _ := runLine(t, strings.Replace(line, "user create admin --password-stdin", "topic create orders", 1), "")
		rejections += output
	}
	if !strings.Contains(rejections, "rejected the login that 127.0.0.1:") {
		t.Errorf("no error names the brokers:\n%s", rejections)
	}
	for _, path := range []string{java, librdkafka} {
		awaitOutput(t, "user list -b "+node.Kafka+" --command-config "+path, "", exitOK, "admin")
	}
	if kcat, err := exec.LookPath("kcat"); err == nil {
		if output, err := exec.CommandContext(t.Context(), kcat, "-F", librdkafka, "-b", node.Kafka, "-L", "-m", "60").CombinedOutput(); err != nil {
			t.Errorf("kcat: %v: %s", err, output)
		}
	}
}
