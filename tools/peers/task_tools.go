package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// buildTool builds a program under tools.
func buildTool(name string) preparation {
	return func(ctx context.Context, o *options) error {
		return compile(ctx, "build", o.program(name), "./tools/"+name)
	}
}

// runTool returns the output of scalebench or mirrorbench. The page states flags, but not paths.
func (t *taskRun) runTool(ctx context.Context, name, flags string, paths ...string) (string, error) {
	flags += fmt.Sprint(" -rounds ", t.rounds)
	t.describe("`go run ./tools/%s %s`", name, flags)
	paths = append(paths, "-ringlog", t.ringlog.binary, "-dir", t.dir, "-port", fmt.Sprint(t.freePorts()))
	return standardOutput(gently(ctx, t.program(name), append(strings.Fields(flags), paths...)...))
}

func manyPartitions(ctx context.Context, t *taskRun) (err error) {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return err
	}
	t.current.Table, err = t.runTool(ctx, "scalebench", fmt.Sprintf("-partitions %s -idle %v", pick(t.profile, "24", "2400,24000", "2400,24000"), t.length()))
	t.current.Method += fmt.Sprintf(", with a limit of %d open files", files.Max)
	return err
}

func withKafka(ctx context.Context, o *options) error { return o.installKafka(ctx) }

// withMirrorMaker tolerates a failure, because the mirror can be measured without its peer.
func withMirrorMaker(ctx context.Context, o *options) error {
	if err := o.installMirrorMaker(ctx); err != nil {
		log.Print(err)
	}
	return nil
}

func mirrors(ctx context.Context, t *taskRun) error {
	paths := []string{"-classpath", filepath.Join(t.kafkaJars, "*")}
	if jars, _ := filepath.Glob(filepath.Join(t.mirrorMakerJars, "connect-mirror-[0-9]*.jar")); len(jars) > 0 {
		t.note("MirrorMaker 2: %s", strings.TrimSuffix(filepath.Base(jars[0]), ".jar"))
		paths = append(paths, "-mirrormaker-classpath", filepath.Join(t.mirrorMakerJars, "*"))
	} else {
		t.omit("MirrorMaker 2 needs connect-mirror, which is not installed")
	}
	sizes := pick(t.profile, "-backlog 20000 -partitions 12", "-backlog 5000000 -mirrormaker-rounds 1", "-backlog 8000000")
	text, err := t.runTool(ctx, "mirrorbench", fmt.Sprint(sizes, " -steady ", t.length()), paths...)
	if text != "" {
		t.current.Table = "```text\n" + text + "\n```"
	}
	return err
}

var simulation = suite{dir: "internal/test/sim"}

func controlPlane(ctx context.Context, t *taskRun) error {
	flags := "-test.run TestControlPlaneTable -sim.roll=4 -sim.brokers=" + pick(t.profile, "9", "16,32,64,128", "16,32,64,128")
	t.describe("the tests of `%s` with `%s`", simulation.dir, flags)
	text, err := output(gently(ctx, simulation.binary(t.options), strings.Fields(flags)...))
	if err != nil {
		return err
	}
	first, last := strings.Index(text, "|"), strings.LastIndex(text, "|")
	if first < 0 {
		return fmt.Errorf("the simulation printed no table:\n%s", text)
	}
	t.current.Table = text[first : last+1]
	return nil
}

func nicLab(ctx context.Context, t *taskRun) error {
	const plain = " --replicas 1 --codecs none"
	const bbr = "--congestion bbr --gbps 10 --groups 3" + plain
	runs := pick(t.profile, []string{"--congestion reno --gbps 1 --groups 3" + plain, bbr},
		[]string{"--congestion reno --gbps 1,10 --groups 0,3" + plain, bbr},
		[]string{"--congestion reno --gbps 1,10 --groups 0,3,16", bbr})
	var commands []string
	for _, flags := range runs {
		flags += fmt.Sprint(" --duration ", t.length(), " --rounds ", t.rounds)
		commands = append(commands, "`make niclab NICLAB='"+flags+"'`")
		t.describe("%s", strings.Join(commands, " and "))
		if _, err := output(gently(ctx, t.program("niclab"), append(strings.Fields(flags), "--ringlog", t.ringlog.binary, "--out", t.dir)...)); err != nil {
			return err
		}
		table, err := os.ReadFile(filepath.Join(t.dir, "report.md"))
		if err != nil {
			return err
		}
		if t.current.Table != "" { // one header is enough
			table = bytes.SplitN(table, []byte("\n"), 3)[2]
			t.current.Table += "\n"
		}
		t.current.Table += strings.TrimSpace(string(table))
	}
	return nil
}
