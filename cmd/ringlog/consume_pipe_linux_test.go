package main

import (
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestConsumeIntoPipe(t *testing.T) {
	t.Parallel()
	overBothProtocols(t, map[string]func(consumeSite){
		"exit":    func(s consumeSite) { consumeIntoExitingReader(s, s.pipe) },
		"socket":  func(s consumeSite) { consumeIntoExitingReader(s, s.socket) },
		"queue":   workIntoExitingReader,
		"stall":   consumeIntoStalledReader,
		"idle":    consumeNoticesExitWhileIdle,
		"healthy": consumeIntoHealthyReader,
	})
}

func (s consumeSite) pipe() (reader, writer *os.File) {
	reader, writer, err := os.Pipe()
	s.check(err)
	s.t.Cleanup(func() { reader.Close(); writer.Close() })
	return reader, writer
}

func (s consumeSite) socket() (reader, writer *os.File) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	s.check(err)
	reader, writer = os.NewFile(uintptr(fds[0]), "reader"), os.NewFile(uintptr(fds[1]), "writer")
	s.t.Cleanup(func() { reader.Close(); writer.Close() })
	return reader, writer
}

// readAndExit reads the first three records and two bytes of the fourth.
func (s consumeSite) readAndExit(open func() (reader, writer *os.File), line string) {
	reader, writer := open()
	_, wait := s.start(writer, line)
	_, err := io.ReadFull(reader, make([]byte, len(numberLines(1, 3))+2))
	s.check(err)
	s.check(reader.Close())
	code, complaint := wait()
	if code != exitFailed || !strings.Contains(complaint, errReaderExited.Error()) {
		s.t.Fatalf("exit code %d: %s", code, complaint)
	}
}

func consumeIntoExitingReader(s consumeSite, open func() (reader, writer *os.File)) {
	s.run(exitOK, numberLines(1, 100), "produce TOPIC -p 0")
	s.readAndExit(open, "consume TOPIC -g TOPIC -u end")
	s.run(exitOK, "", "group reset TOPIC --topic TOPIC --shift 0 --execute") // needs a group without members
	s.expect("consume TOPIC -g TOPIC -u end", numberLines(4, 100))
}

func workIntoExitingReader(s consumeSite) {
	s.run(exitOK, "", "queue reset TOPIC --topic TOPIC --to start --execute")
	s.run(exitOK, numberLines(1, 20), "produce TOPIC -p 0")
	s.readAndExit(s.pipe, "consume TOPIC --queue TOPIC")
	s.protocol = "" // for --until
	output, _ := s.run(exitOK, "", "consume TOPIC --queue TOPIC -u end")
	if lines := strings.Fields(output); len(lines) != 17 || !strings.Contains(output, "0004") {
		s.t.Errorf("the queue had %v, want 4 to 20", lines)
	}
}

func consumeIntoStalledReader(s consumeSite) {
	large := strings.Repeat("x", 900_000) + "\n" // more than a pipe holds
	s.run(exitOK, "small\n"+large, "produce TOPIC -p 0")
	for _, want := range []string{"small\n", large} {
		_, writer := s.pipe()
		_, wait := s.start(writer, "consume TOPIC -g TOPIC -u end --reader-timeout 10ms")
		if code, complaint := wait(); code != exitFailed || !strings.Contains(complaint, errReaderStalled.Error()) {
			s.t.Fatalf("exit code %d: %s", code, complaint)
		}
		if output, _ := s.run(exitOK, "", "consume TOPIC -g TOPIC -n 1"); output != want {
			s.t.Fatalf("the next run printed %.20q, want %.20q", output, want)
		}
	}
}

func consumeNoticesExitWhileIdle(s consumeSite) {
	reader, writer := s.pipe()
	s.check(reader.Close())
	_, wait := s.start(writer, "consume TOPIC -g TOPIC")
	if code, complaint := wait(); code != exitFailed || !strings.Contains(complaint, errReaderExited.Error()) {
		s.t.Fatalf("exit code %d: %s", code, complaint)
	}
}

func consumeIntoHealthyReader(s consumeSite) {
	want := numberLines(1, 50_000) + strings.Repeat("x", 900_000) + "\n"
	s.run(exitOK, want, "produce TOPIC -p 0")
	reader, writer := s.pipe()
	_, wait := s.start(writer, "consume TOPIC -g TOPIC -u end")
	got := make([]byte, len(want))
	_, err := io.ReadFull(reader, got)
	s.check(err)
	s.check(reader.Close())
	if code, complaint := wait(); code != exitOK || string(got) != want {
		s.t.Fatalf("exit code %d, output complete: %t: %s", code, string(got) == want, complaint)
	}
	s.expect("consume TOPIC -g TOPIC -u end", "")
}
