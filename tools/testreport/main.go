// Command testreport runs the steps of the Makefile's test targets with their usual output and exit status, and collects
// their times and their skipped and failed tests in a file.
//
//	testreport FILE STEP go test ARGUMENTS...   runs the tests and appends to FILE
//	testreport FILE STEP COMMAND...             runs another command, such as a linter, and appends to FILE
//	testreport FILE                             prints the skipped tests by reason, the time of each step, and the failures
//	testreport -process-tests FILE              prints the arguments of `go test` that select the process tests that -short skipped
package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"time"
)

func main() {
	var err error
	switch arguments := os.Args[1:]; {
	case len(arguments) == 1:
		err = printSummary(arguments[0])
	case len(arguments) == 2 && arguments[0] == "-process-tests":
		err = printProcessTests(arguments[1])
	case len(arguments) > 2:
		err = runStep(arguments[0], arguments[1], arguments[2:])
	default:
		err = errors.New("usage: testreport FILE [STEP COMMAND...], or testreport -process-tests FILE")
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() > 0 {
		os.Exit(exit.ExitCode())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "testreport:", err)
		os.Exit(1)
	}
}

func printSummary(path string) error {
	skips, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	_, err = fmt.Print(summarize(string(skips)))
	return err
}

func printProcessTests(path string) error {
	records, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	arguments := selectProcessTests(string(records))
	if arguments == "" {
		return fmt.Errorf("%s lists no process tests: run `make check` first", path)
	}
	_, err = fmt.Println(arguments)
	return err
}

// runStep runs one command of a step, and prints and records its time.
func runStep(path, step string, argv []string) error {
	run := runCommand
	if slices.Contains(argv, "test") {
		run = runTests
	}
	start := time.Now()
	failure := run(path, argv)
	elapsed := time.Since(start).Round(time.Second)
	fmt.Printf("%s: %v\n", step, elapsed)
	records, err := openToAppend(path)
	if err != nil {
		return errors.Join(failure, err)
	}
	defer records.Close()
	_, err = fmt.Fprintf(records, "%s%s %v\n", timePrefix, step, elapsed)
	return errors.Join(failure, err)
}

func runTests(path string, argv []string) error {
	skips, err := openToAppend(path)
	if err != nil {
		return err
	}
	defer skips.Close()
	command := exec.Command(argv[0], slices.Insert(argv[1:], slices.Index(argv[1:], "test")+1, "-json")...)
	command.Stderr = os.Stderr
	events, err := command.StdoutPipe()
	if err != nil {
		return err
	}
	if err := command.Start(); err != nil {
		return err
	}
	return errors.Join(report(events, os.Stdout, skips), command.Wait())
}

// runCommand prints the output in one piece, because other commands of the gate print at the same time.
func runCommand(path string, argv []string) error {
	skips, err := openToAppend(path)
	if err != nil {
		return err
	}
	defer skips.Close()
	output, failure := exec.Command(argv[0], argv[1:]...).CombinedOutput()
	_, err = os.Stdout.Write(output)
	if failure == nil {
		return err
	}
	_, err = skips.WriteString(commandFailure(argv, string(output)))
	return errors.Join(failure, err)
}

func openToAppend(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
}
