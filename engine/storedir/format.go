package storedir

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"ringlog/engine/segment"
)

const (
	version = 2
	// firstLine is the same in all versions, so that every release can name a version that it does not know.
	firstLine  = "ringlog store %d crc32c %08x\n"
	lengthLine = "length %016d\n"
	// headerBytes is the size of both lines.
	headerBytes = 56
	// readAttempts allows for a running store, which blanks the file that it has just replaced.
	readAttempts = 3
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// header describes the committed lines of a catalog.
type header struct {
	length   int64
	checksum uint32
}

// with returns the header after lines were appended.
func (h header) with(lines []byte) header {
	return header{h.length + int64(len(lines)), crc32.Update(h.checksum, castagnoli, lines)}
}

func (h header) encode() []byte {
	return fmt.Appendf(nil, firstLine+lengthLine, version, h.checksum, h.length)
}

// line encodes one entry.
func line(name string, entry Entry) []byte {
	text, _ := json.Marshal(Catalog{name: entry}) // no field can fail
	return append(text, '\n')
}

func (c Catalog) lines() (lines []byte) {
	for _, name := range slices.Sorted(maps.Keys(c)) {
		lines = append(lines, line(name, c[name])...)
	}
	return lines
}

// Read returns the catalog of dir. The error matches fs.ErrNotExist, segment.ErrCorrupt or segment.ErrNewerFormat.
func Read(dir string) (Catalog, error) {
	path := filepath.Join(dir, CatalogName)
	for attempt := 1; ; attempt++ {
		content, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		catalog, _, err := decode(path, content)
		if err == nil || attempt == readAttempts {
			return catalog, err
		}
	}
}

// decode reads a catalog of any version.
func decode(path string, content []byte) (Catalog, header, error) {
	corrupt := func(reason string) (Catalog, header, error) {
		return nil, header{}, &segment.CorruptError{File: path, Reason: reason}
	}
	var found int
	var h header
	text, body, _ := bytes.Cut(content, []byte("\n"))
	if _, err := fmt.Sscanf(string(text)+"\n", firstLine, &found, &h.checksum); err != nil || found < 1 {
		return corrupt("invalid header")
	}
	if found > version {
		return nil, header{}, fmt.Errorf("%w: %s has version %d", segment.ErrNewerFormat, path, found)
	}
	if found > 1 {
		_, err := fmt.Sscanf(string(body[:min(len(body), headerBytes)]), lengthLine, &h.length)
		if err != nil || h.length < 0 || !bytes.HasPrefix(content, h.encode()) {
			return corrupt("invalid header")
		}
		body = content[headerBytes:]
		if int64(len(body)) < h.length {
			return corrupt(fmt.Sprintf("the last %d bytes are missing", h.length-int64(len(body))))
		}
		body = body[:h.length]
	}
	if crc32.Checksum(body, castagnoli) != h.checksum || found == 1 && len(body) == 0 {
		return corrupt("checksum mismatch")
	}
	catalog := Catalog{}
	for objects := json.NewDecoder(bytes.NewReader(body)); ; {
		var changes Catalog
		if err := objects.Decode(&changes); err == io.EOF {
			return catalog, h, nil
		} else if err != nil {
			return corrupt("invalid content: " + err.Error())
		}
		maps.Copy(catalog, changes)
	}
}
