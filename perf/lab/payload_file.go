package lab

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"

	"ringlog/internal/base/textfile"
)

const payloadFileBytesMax = 64 << 20

// readPayloads returns the values in PayloadFile: its non-empty lines, or the whole file. It returns nil without a file.
func (w Workload) readPayloads() (values [][]byte, err error) {
	if w.PayloadFile == "" {
		return nil, nil
	}
	info, err := os.Stat(w.PayloadFile)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() == 0 || info.Size() > payloadFileBytesMax {
		return nil, fmt.Errorf("%q is not a regular file of 1 byte to 64 MiB", w.PayloadFile)
	}
	if w.PayloadWhole {
		value, err := os.ReadFile(w.PayloadFile)
		return [][]byte{value}, err
	}
	text, err := textfile.Read(w.PayloadFile, payloadFileBytesMax)
	if err != nil {
		return nil, err
	}
	values = bytes.FieldsFunc(text, func(r rune) bool { return r == '\n' })
	if len(values) == 0 || bytes.IndexByte(text, 0) >= 0 {
		return nil, fmt.Errorf("%q does not hold lines of text; set payload_whole = true to send it as one value", w.PayloadFile)
	}
	return values, nil
}

// adoptPayloadSizes takes the record sizes from the payload file. It rejects sizes that contradict
// the file, except those of a workload whose payload the command line replaces.
func (w *Workload) adoptPayloadSizes(origins map[string]string) error {
	if w.PayloadFile == "" {
		return nil
	}
	values, err := w.readPayloads()
	if err == nil {
		w.PayloadFile, err = filepath.Abs(w.PayloadFile) // the output of TOML may be saved elsewhere
	}
	if err != nil {
		return fmt.Errorf("%s: payload_file: %w (--set payload_file= generates values instead)", origins["payload_file"], err)
	}
	low, high := len(values[0]), 0
	for _, value := range values {
		low, high = min(low, len(value)), max(high, len(value))
	}
	adopt := func(key string, field *int, size int) error {
		binding := origins[key] == commandLine || origins[key] != "" && origins["payload_file"] != commandLine
		if binding && *field != 0 && *field != size {
			return fmt.Errorf("%s: %s: is %d, but %d in the payload file %q", origins[key], key, *field, size, w.PayloadFile)
		}
		*field = size
		return nil
	}
	if err := adopt("record_bytes", &w.RecordBytes, low); err != nil {
		return err
	}
	return adopt("record_bytes_max", &w.RecordBytesMax, high)
}

func (w Workload) meanRecordBytes() (float64, error) {
	values, err := w.readPayloads()
	if values == nil {
		return float64(w.RecordBytes+max(w.RecordBytes, w.RecordBytesMax)) / 2, err
	}
	total := 0
	for _, value := range values {
		total += len(value)
	}
	return float64(total) / float64(len(values)), err
}
