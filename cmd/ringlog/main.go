// Command ringlog is the whole of Ringlog in one binary: the broker, and what
// people and scripts do with one. Every subcommand but serve is a client of
// any Kafka-compatible broker and goes through the public protocol only.
//
// Output for people goes to standard output, as one JSON value or JSON lines
// with --json; errors, with what to do next, go to standard error. The exit
// codes are those of exitCode and part of the interface.
package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/term"
)

// environment is what a command sees of its process; tests bring their own.
type environment struct {
	input       io.Reader
	output      io.Writer
	errorOutput io.Writer
	variable    func(name string) string
	environ     []string // all variables, as NAME=value
	columns     int      // width that tables must fit; 0 is unlimited
	terminal    bool     // errorOutput is a person's screen
	interactive bool     // input is a person's keyboard
	// stopSignals end the command's context.
	stopSignals []os.Signal
}

// sameSignal is for how long a signal to stop counts as the one before: timeout(1), and whatever else tells a process and its group, sends
// each twice, and would cut off what the first began.
const sameSignal = time.Second

func main() {
	stopping := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // by nohup; else a terminal that is closed would end a broker as kill -9 does
		stopping = append(stopping, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), stopping...)
	context.AfterFunc(ctx, func() { time.AfterFunc(sameSignal, stop) }) // then a second signal ends the process at once
	code := runProcess(ctx, environment{
		input:       os.Stdin,
		output:      os.Stdout,
		errorOutput: os.Stderr,
		variable:    os.Getenv,
		columns:     outputColumns(),
		environ:     os.Environ(),
		terminal:    isTerminal(os.Stderr),
		interactive: isTerminal(os.Stdin),
		stopSignals: stopping,
	}, os.Args)
	stop()
	os.Exit(int(code))
}

// outputColumns returns COLUMNS, or else the terminal's width, or 0 for a pipe or file.
func outputColumns() int {
	if columns, err := strconv.Atoi(os.Getenv("COLUMNS")); err == nil {
		return columns
	}
	columns, _, err := term.GetSize(int(os.Stdout.Fd()))
	if err == nil && columns == 0 {
		return helpColumns
	}
	return columns
}

// isTerminal says whether a file is a character device, as every terminal is
// on every system, and not the one that swallows everything, which jobs without a terminal have in its place.
func isTerminal(file *os.File) bool {
	info, err := file.Stat()
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return false
	}
	null, err := os.Stat(os.DevNull)
	return err != nil || !os.SameFile(info, null)
}
