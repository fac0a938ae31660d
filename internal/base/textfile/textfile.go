// Package textfile reads text as editors, PowerShell and spreadsheets save it.
package textfile

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// NewReader drops a UTF-8 byte order mark and decodes UTF-16 that starts with a byte order mark
// and a Latin character. Any other input, including binary data, passes through unchanged.
// It blocks until the first byte is available.
func NewReader(input io.Reader) io.Reader {
	buffered := bufio.NewReader(input)
	first, err := buffered.Peek(1)
	if err != nil {
		return failedReader{err}
	}
	if first[0] < 0xEF { // do not wait for more: this may be a short line typed at a terminal
		return buffered
	}
	start, _ := buffered.Peek(4)
	switch {
	case bytes.HasPrefix(start, []byte("\uFEFF")):
		_, _ = buffered.Discard(3)
	case len(start) < 4 || start[2] == start[3]:
	case string(start[:2]) == "\xFF\xFE" && start[3] == 0, string(start[:3]) == "\xFE\xFF\x00":
		return unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM).NewDecoder().Reader(buffered)
	}
	return buffered
}

// NewTextReader is NewReader for input that cannot be binary: a byte order mark alone selects UTF-16.
func NewTextReader(input io.Reader) io.Reader {
	return transform.NewReader(input, unicode.BOMOverride(transform.Nop))
}

// failedReader repeats an error, because a terminal reports the end of input only once.
type failedReader struct{ err error }

func (r failedReader) Read([]byte) (int, error) { return 0, r.err }

// Read returns the text of a file of at most bytesMax bytes, with "\n" line endings.
func Read(path string, bytesMax int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(NewReader(file), bytesMax+1))
	if err != nil {
		return nil, err
	}
	if int64(len(text)) > bytesMax {
		return nil, fmt.Errorf("%s is larger than %d bytes", path, bytesMax)
	}
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(text, []byte("\r"), []byte("\n")), nil
}
