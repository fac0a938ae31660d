package main

import (
	"encoding/csv"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"ringlog/group/offsetreset"
	"ringlog/internal/base/textfile"
)

const offsetsFileBytesMax = 64 << 20

// readOffsetsFile returns the offsets for group from an export of Ringlog, kafka-consumer-groups
// or rpk, or from a spreadsheet. Rows are [group,]topic,partition,offset unless a heading row
// names the columns.
func readOffsetsFile(path, group string) (offsets []offsetreset.Row, err error) {
	text, err := textfile.Read(path, offsetsFileBytesMax)
	if err != nil {
		return nil, usageErrorf("--from-file: %w", err)
	}
	var headings []string
	for i, line := range strings.Split(string(text), "\n") {
		line = strings.Trim(line, " ") // a leading tab is an empty cell
		if strings.Trim(line, ",;\t \"") == "" || strings.HasPrefix(strings.TrimSpace(line), "#") || strings.HasPrefix(line, "sep=") {
			continue
		}
		if names := splitRow(strings.ToLower(line)); slices.Contains(names, "topic") && slices.Contains(names, "partition") {
			headings = names
			continue
		}
		row := nameCells(headings, splitRow(line))
		offset, err := parseOffsetRow(row, line)
		if err != nil {
			return nil, usageErrorf("%s, line %d: %w", path, i+1, err)
		}
		if of, named := row["group"]; !named || of == group {
			offset.Origin = fmt.Sprintf("line %d: ", i+1)
			offsets = append(offsets, offset)
		}
	}
	if len(offsets) == 0 {
		return nil, &failure{code: exitNotFound, cause: fmt.Errorf("%s has no offsets for group %q", path, group)}
	}
	return offsets, nil
}

// splitRow splits a row at the first kind of separator that gives at least three cells.
func splitRow(line string) []string {
	for _, separator := range "\t;," {
		reader := csv.NewReader(strings.NewReader(strings.TrimRight(line, string(separator))))
		reader.Comma, reader.TrimLeadingSpace = separator, separator != '\t'
		if cells, err := reader.Read(); err == nil && len(cells) >= 3 {
			for i := range cells {
				cells[i] = strings.TrimSpace(cells[i])
			}
			return cells
		}
	}
	return strings.Fields(line)
}

// nameCells returns cells by column name, or nil if the row has too many.
func nameCells(headings, cells []string) map[string]string {
	if headings == nil {
		headings = []string{"topic", "partition", "offset"}
		// In "orders,0,1,000" the extra cell comes from a thousands separator and is no group.
		if len(cells) == 4 && strings.Trim(cells[1], "0123456789") != "" {
			headings = slices.Insert(headings, 0, "group")
		}
	}
	if len(cells) > len(headings) {
		return nil
	}
	row := make(map[string]string)
	for i, cell := range cells {
		switch name := headings[i]; name {
		case "current-offset", "new-offset": // the tables of kafka-consumer-groups
			row["offset"] = cell
		default:
			row[name] = cell
		}
	}
	return row
}

func parseOffsetRow(row map[string]string, line string) (offsetreset.Row, error) {
	if row["topic"] == "" || row["offset"] == "" {
		return offsetreset.Row{}, fmt.Errorf("%.100q is not topic,partition,offset", line)
	}
	partition, partitionErr := strconv.ParseInt(row["partition"], 10, 32)
	offset, offsetErr := strconv.ParseInt(row["offset"], 10, 64)
	if partitionErr != nil || offsetErr != nil || partition < 0 || offset < 0 {
		return offsetreset.Row{}, fmt.Errorf("partition %q and offset %q must be non-negative integers, in digits only", row["partition"], row["offset"])
	}
	return offsetreset.Row{Topic: row["topic"], Partition: int32(partition), To: offset}, nil
}
