// Command testreport runs `go test` with its usual output and exit status, and collects the skipped and failed tests.
//
//	testreport FILE go test ARGUMENTS...   runs the tests and appends those to FILE
//	testreport FILE COMMAND...             runs another command, such as a linter, and appends its failure to FILE
//	testreport FILE                        prints the skipped tests by reason, then the failures
package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
)

func main() {
	var err error
	switch arguments := os.Args[1:]; {
	case len(arguments) == 1:
		err = printSummary(arguments[0])
	case len(arguments) > 1 && slices.Contains(arguments[1:], "test"):
		err = runTests(arguments[0], arguments[1:])
	case len(arguments) > 1:
		err = runCommand(arguments[0], arguments[1:])
	default:
		err = errors.New("usage: testreport FILE [COMMAND...]")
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

// runCommand prints the output in one piece, because other commands of `make check` print at the same time.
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
