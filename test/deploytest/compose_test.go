package deploytest

import (
	"testing"

	"ringlog/test/kit/podman"
)

func TestCompose(t *testing.T) {
	useRelease(t)
	podman.Run(t, "tag", buildDockerfile(t), "test_ringlog1", "test_ringlog2", "test_ringlog3")
	containers := []string{"test_ringlog1_1", "test_ringlog2_1", "test_ringlog3_1"}
	awaitHealthy := func() {
		for _, name := range containers {
			// podman-compose 1.0 runs health checks through a shell, which the image lacks.
			await(t, name, func() bool { _, err := podman.Try("exec", name, "ringlog", "ready"); return err == nil })
		}
	}
	up := func() {
		output := shell(t, "podman-compose --project-name test up --detach --no-build")
		for _, name := range containers {
			if state, _ := podman.Try("inspect", "--format={{.State.Status}}", name); state != "running" {
				t.Fatalf("%s is not running:\n%s", name, output)
			}
		}
		awaitHealthy()
	}
	up()
	w := startWorkload(t, "localhost:19092", "localhost:29092", "localhost:39092")
	diagnose(t, containers[0])
	podman.Run(t, "run", "--rm", "--network=test_default", releaseImage, "perf", "consume", "orders", "--brokers=ringlog1:9092")

	t.Log("two brokers accept writes")
	podman.Run(t, "stop", "--time=0", containers[0])
	w.awaitProgress(t)
	podman.Run(t, "start", containers[0])
	awaitHealthy()

	t.Log("the engine restarts a crashed broker")
	shell(t, `kill -SEGV $(cat "/proc/$1/task/$1/children")`, inspect(t, containers[1], ".State.Pid"))
	await(t, "the restart", func() bool { return inspect(t, containers[1], ".RestartCount") == "1" })
	awaitHealthy()
	w.awaitProgress(t)

	t.Log("all containers are killed and replaced")
	podman.Run(t, "rm", "--all", "--force", "--time=0")
	up()
	w.awaitProgress(t)
	w.verify(t)
	for _, name := range containers {
		stopCleanly(t, name)
	}
}
