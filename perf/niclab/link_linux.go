package niclab

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"ringlog/admin/drill/netns"
)

// shape limits both directions of every broker's link. A speed of 0 removes the limit.
func shape(network *netns.Network, gbps float64) (err error) {
	// The bucket holds 10 ms, so that a late timer on a virtual machine does not idle the link.
	rule := fmt.Sprintf("root tbf rate %.0fbit burst %.0f latency 50ms\n", gbps*1e9, max(128<<10, gbps*1e9/8/100))
	if gbps == 0 {
		rule = "root noqueue\n"
	}
	for id, enter := range network.Enter {
		err = errors.Join(err,
			netns.Feed("qdisc replace dev "+netns.Port(id)+" "+rule, "tc", "-batch", "-"),
			netns.Feed("qdisc replace dev eth0 "+rule, append(enter, "tc", "-batch", "-")...))
	}
	return err
}

// verify returns the lowest TCP throughput of any link and direction, in bits per second.
func verify(ctx context.Context, network *netns.Network) (float64, error) {
	slowest := math.Inf(1)
	for _, enter := range network.Enter {
		for _, direction := range [][]string{nil, {"--reverse"}} {
			bits, err := iperf(ctx, slices.Concat(enter, []string{"iperf3", "--client", netns.Clients, "--time=1", "--json"}, direction))
			if err != nil {
				return 0, fmt.Errorf("iperf3: %w", err)
			}
			slowest = min(slowest, bits)
		}
	}
	return slowest, nil
}

func iperf(ctx context.Context, client []string) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	server := exec.CommandContext(ctx, "iperf3", "--server", "--one-off", "--forceflush", "--bind", netns.Clients)
	server.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	banner, err := server.StdoutPipe()
	if err == nil {
		err = server.Start()
	}
	if err != nil {
		return 0, err
	}
	defer func() {
		cancel()
		_ = server.Wait()
	}()
	bufio.NewScanner(banner).Scan() // printed once it listens
	output, err := exec.CommandContext(ctx, client[0], client[1:]...).Output()
	var report struct {
		End struct {
			Received struct {
				Bits float64 `json:"bits_per_second"`
			} `json:"sum_received"`
		}
	}
	if err != nil || json.Unmarshal(output, &report) != nil || report.End.Received.Bits == 0 {
		return 0, errors.Join(err, fmt.Errorf("no throughput in %q", output))
	}
	return report.End.Received.Bits, nil
}
