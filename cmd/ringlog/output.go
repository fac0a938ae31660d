package main

import (
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// print writes a report: as one JSON value with --json, else by the function
// that writes it for people.
func (app *application) print(report any, forPeople func()) error {
	if !app.json {
		forPeople()
		return app.written.failure()
	}
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if !app.jsonLines {
		encoder.SetIndent("", "  ")
	}
	err := encoder.Encode(report)
	if err == nil {
		_, err = io.WriteString(app.output, escapeControls(text.String()))
	}
	if err != nil {
		return fmt.Errorf("writing the report: %w", err)
	}
	return nil
}

// watchedOutput remembers the first error of standard output. What is written for people looks at none, and a file on a full disk
// would be cut short with exit code 0.
type watchedOutput struct {
	io.Writer
	err     error
	columns int // see environment
}

// Write implements io.Writer.
func (o *watchedOutput) Write(bytes []byte) (int, error) {
	n, err := o.Writer.Write(bytes)
	if o.err == nil {
		o.err = err
	}
	return n, err
}

// failure is nil while everything was written. Nobody watches where a test has an application of its own.
func (o *watchedOutput) failure() error {
	if o == nil || o.err == nil {
		return nil
	}
	return fmt.Errorf("writing the report: %w", o.err)
}

// printable is a text that clients chose, for a terminal: what would steer it, or begin a line of its own, is quoted.
func printable(text string) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return text
	}
	return strconv.Quote(text)
}

var controls = regexp.MustCompile(`[\x00-\x08\x0b-\x1f\x7f-\x9f\x{202a}-\x{202e}\x{2066}-\x{2069}]`)

// escapeControls escapes terminal and text direction controls other than tab and newline. It
// does not change the meaning of JSON.
func escapeControls(text string) string {
	if !strings.ContainsFunc(text, func(r rune) bool { return r > '~' || r < ' ' && r != '\n' }) {
		return text // the expression is slow on large reports
	}
	return controls.ReplaceAllStringFunc(text, func(control string) string { return fmt.Sprintf(`\u%04x`, []rune(control)[0]) })
}

// count writes a number with its noun: "1 warning", "2 batches".
func count(n int, noun string) string {
	switch {
	case n == 1:
		return "1 " + noun
	case strings.HasSuffix(noun, "x"), strings.HasSuffix(noun, "ch"):
		noun += "e"
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
