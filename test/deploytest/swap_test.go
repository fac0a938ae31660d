package deploytest

import (
	"os"
	"strings"
	"testing"

	"ringlog/test/kit/podman"
)

func runWith(flags string) []string {
	return append([]string{"run", "--name=broker", "--publish=" + address + ":9092"}, strings.Fields(flags)...)
}

func TestVolumesOfKafkaImages(t *testing.T) {
	useRelease(t)
	owned := t.TempDir()
	must(t, os.Chown(owned, 1001, 0))
	for _, flags := range []string{
		"--volume=apache:/var/lib/kafka/data --read-only " + withProfile,
		"--volume=bitnami:/bitnami --user=1234:1234 --env=KAFKA_CFG_NODE_ID=0",
		"--volume=parent:/var/lib/kafka --env=KAFKA_LOG_DIRS=/var/lib/kafka",
		"--volume=" + owned + ":/bitnami/kafka --user=1001",
	} {
		t.Log(flags)
		for _, command := range []string{"topic create kept", "topic describe kept"} {
			podman.Run(t, append(runWith(flags), "--detach", releaseImage)...)
			ringlog(t, address, command)
			await(t, "readiness", func() bool { _, err := podman.Try("exec", "broker", "ringlog", "ready"); return err == nil })
			stopCleanly(t, "broker")
			podman.Run(t, "rm", "--volumes", "broker")
		}
	}
}

func TestHealthyWithWarningWithoutVolume(t *testing.T) {
	useRelease(t)
	for flags, want := range map[string]string{
		"--user=1234": "/var/lib/ringlog/data is on no volume",
		"--env=KAFKA_LOG_DIRS=/tmp/records --env=RINGLOG_ADMIN_ADDR=off": "/tmp/records is on no volume",
	} {
		podman.Run(t, append(runWith(flags), "--detach", buildDockerfile(t))...)
		await(t, "health", func() bool { _, err := podman.Try("healthcheck", "run", "broker"); return err == nil })
		if log := shell(t, "podman logs broker"); !strings.Contains(log, want) {
			t.Errorf("%s: missing %q in:\n%s", flags, want, log)
		}
		podman.Run(t, "rm", "--force", "--time=0", "--volumes", "broker")
	}
}

func TestUnwritableVolumeNamesTheRemedy(t *testing.T) {
	useRelease(t)
	dir := t.TempDir()
	must(t, os.Chmod(dir, 0o755))
	must(t, os.Chown(dir, 1000, 1000))
	_, err := podman.Try("run", "--rm", "--timeout=60", "--volume="+dir+":/var/lib/kafka/data", releaseImage)
	if err == nil || !strings.Contains(err.Error(), `set user: "1000:1000"`) {
		t.Error(err)
	}
}
