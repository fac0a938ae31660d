package deploytest

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"testing"
)

// The broker chooses its own budget. It takes 4 GiB while one consumer follows, and then serves them from disk.
func TestBulkLoadWithinMemoryLimit(t *testing.T) {
	for _, mode := range modes {
		t.Run(mode.name, func(t *testing.T) {
			useRelease(t)
			startBroker(t, releaseImage, append([]string{"--memory=1g", "--memory-swap=1g", "--publish=127.0.0.1:9644:9644",
				"--env=RINGLOG_ADMIN_ADDR=:9644", "--env=RINGLOG_ADMIN_ALLOW_REMOTE=true"}, mode.flags...)...)
			expect(t, "doctor's memory check", diagnose(t, "broker")["memory"], "ok")
			ringlog(t, address, "topic create bulk --partitions 12")
			t.Log(shell(t, `load="bulk --brokers $2 --timeout 2m --count 4194304 --duration 3m"
				"$1/ringlog" perf consume $load &
				"$1/ringlog" perf produce $load --partitions 12 --connections 16 --batch-bytes 1000000 --metrics off
				wait $!`, unpacked, address))
			t.Log(ringlog(t, address, "perf consume bulk --connections 12"))
			// These consumers together request more than the memory for disk reads.
			ringlog(t, address, "perf produce wide --partitions 400 --batch-bytes 1000000 --count 800000 --duration 3m --metrics off")
			ringlog(t, address, "perf consume wide --connections 200")

			var limit, peak, kills, residentKiB, stored int64
			_, err := fmt.Sscan(shell(t, `if cd "/sys/fs/cgroup/memory$1" 2>/dev/null; then
					cat memory.limit_in_bytes memory.max_usage_in_bytes; sed -n 's/^oom_kill //p' memory.oom_control
				else
					cd "/sys/fs/cgroup$1"; cat memory.max memory.peak; sed -n 's/^oom_kill //p' memory.events
				fi
				grep -qx "$2" cgroup.procs # the limit applies to the broker
				awk '/^VmHWM/ {print $2}' "/proc/$2/status"
				du -sb "/proc/$2/root/var/lib/ringlog" | cut -f1`, inspect(t, "broker", ".State.CgroupPath"), inspect(t, "broker", ".State.Pid")),
				&limit, &peak, &kills, &residentKiB, &stored)
			must(t, err)
			// Resident memory can exceed the cgroup's: the binary's pages are charged to the process that loaded the image.
			t.Logf("stored %d MiB; peak of the cgroup %d MiB, peak resident %d MiB, OOM kills %d", stored>>20, peak>>20, residentKiB>>10, kills)
			expect(t, "limit", limit, 1<<30)
			expect(t, "OOM kills", kills, 0)
			expect(t, "stored 4 GiB", stored >= 4<<30, true)

			response, err := http.Get("http://127.0.0.1:9644/metrics")
			must(t, err)
			defer response.Body.Close()
			metrics, err := io.ReadAll(response.Body)
			must(t, err)
			expect(t, "sent bytes without a copy", regexp.MustCompile(`(?m)^ringlog_network_spliced_bytes_total\S* [1-9]`).Match(metrics), mode.fast)
			stopCleanly(t, "broker")
		})
	}
}
