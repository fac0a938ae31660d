package schemas

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"uuid"
)

// Serializers can name the schema in these headers instead of a prefix. The last header of a name counts.
const (
	KeyHeader   = "__key_schema_id"
	ValueHeader = "__value_schema_id"
)

const (
	frameBytes     = 5  // 0 and the schema id
	guidFrameBytes = 17 // 1 and the schema's GUID
)

// ID returns the schema id of data in the registry's wire format.
func ID(data []byte) (id uint32, framed bool) {
	if len(data) < frameBytes || data[0] != 0 {
		return 0, false
	}
	id = binary.BigEndian.Uint32(data[1:])
	return id, int32(id) > 0
}

// Frame reports whether a key or value names a schema, and returns what Decode takes.
// header is the value of KeyHeader or ValueHeader, or nil.
func Frame(header, data []byte) (framed []byte, ok bool) {
	if key, _ := splitFrame(header); key != (schemaKey{}) && data != nil {
		return slices.Concat(header, data[:min(len(data), RecordBytesMax)]), true // Decode rejects what is cut
	}
	_, ok = ID(data)
	return data, ok
}

// schemaKey has either an id or a GUID.
type schemaKey struct {
	id   uint32
	guid [16]byte
}

func splitFrame(data []byte) (key schemaKey, payload []byte) {
	if id, ok := ID(data); ok {
		return schemaKey{id: id}, data[frameBytes:]
	}
	if len(data) >= guidFrameBytes && data[0] == 1 {
		return schemaKey{guid: [16]byte(data[1:])}, data[guidFrameBytes:]
	}
	return key, nil
}

func parseKey(text string) (schemaKey, error) {
	if id, err := strconv.ParseUint(text, 10, 31); err == nil && id > 0 && len(text) < 32 { // a GUID can be all digits
		return schemaKey{id: uint32(id)}, nil
	}
	if guid, err := hex.DecodeString(strings.ReplaceAll(text, "-", "")); err == nil && len(guid) == 16 {
		return schemaKey{guid: [16]byte(guid)}, nil
	}
	return schemaKey{}, fmt.Errorf("%.40q is not a schema id or GUID", text)
}

func (k schemaKey) String() string {
	if k.id == 0 {
		return uuid.UUID(k.guid).String()
	}
	return strconv.Itoa(int(k.id))
}

func (k schemaKey) path() string {
	if k.id == 0 {
		return "/schemas/guids/" + k.String()
	}
	return "/schemas/ids/" + k.String()
}
