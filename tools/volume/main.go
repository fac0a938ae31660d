// Command volume mounts an emulated cloud volume at a new directory until it is interrupted.
// docs/internals/performance.md describes the model.
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"ringlog/test/kit/volume"
)

var (
	latency    = flag.Duration("latency", time.Millisecond, "latency of each request")
	megabytes  = flag.Int64("mb-per-s", 125, "throughput of reads and writes together; 0 is unlimited")
	operations = flag.Int64("iops", 3000, "operations per second; 0 is unlimited")
	jitter     = flag.Float64("jitter", 0, "sigma of a log-normal factor on the latency; 0.3 puts the p99 at twice the median")
	transfer   = flag.Int64("transfer-mb-per-s", 0, "speed of one request's transfer, which adds to its latency; 0 is instant")
	burst      = flag.Duration("burst", 10*time.Millisecond, "idle time that the limits can make up for later")
	gibibytes  = flag.Int64("gib", 4, "size, which is taken from memory")
	fileSystem = flag.String("file-system", "ext4", "ext4 or xfs")
)

func main() {
	volume.ServeIfChild()
	log.SetFlags(0)
	flag.Parse()
	if err := run(); err != nil {
		log.Fatal("volume: ", err)
	}
}

func run() error {
	if flag.NArg() != 1 || *gibibytes < 1 {
		return errors.New("usage: volume [flags] NEW-DIRECTORY, with -gib at least 1")
	}
	speed := volume.Speed{Latency: *latency, BytesPerSecond: *megabytes * 1e6, OperationsPerSecond: *operations,
		Jitter: *jitter, TransferBytesPerSecond: *transfer * 1e6, Burst: *burst}
	if err := speed.Validate(); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	v, err := volume.Mount(flag.Arg(0), *fileSystem, *gibibytes<<30)
	if err != nil {
		return err
	}
	if err = v.SetSpeed(speed); err == nil {
		log.Printf("%s is mounted with %v. Ctrl-C removes it and its data.", v.Path, speed)
		<-ctx.Done()
	}
	return errors.Join(err, v.Close())
}
