package clienttest

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// recordsOfACodec is how many records every client writes in each of its codecs.
const recordsOfACodec = 10

// written returns the lines that a reader has to print of a client's records, which are
// a key, a value, of which the last record of a codec has none, and a header.
func (c *client) written() (lines []string) {
	for _, codec := range c.codecs {
		for number := range recordsOfACodec {
			key := fmt.Sprintf("%s-%s-%d", c.name, codec, number)
			value := strings.TrimSpace(strings.Repeat(key+" ", 20))
			if number == recordsOfACodec-1 {
				value = "null"
			}
			lines = append(lines, key+"\t"+value+"\torigin:"+c.name)
		}
	}
	return lines
}

// Keys, values, headers and codecs are the same to all clients, whoever wrote them; and who
// comes back to a group goes on behind what was committed.
func TestEveryClientReadsWhatAllClientsWrote(t *testing.T) {
	broker := start(t)
	createTopic(t, broker, "everybody")
	var expected []string
	for _, c := range clients {
		t.Run("write/"+c.name, func(t *testing.T) {
			succeed(t, c.run, "write", broker.Address, "everybody")
			expected = append(expected, c.written()...)
		})
	}
	slices.Sort(expected)
	t.Run("read", func(t *testing.T) {
		for _, c := range clients {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				half := len(expected) / 2
				read := succeed(t, c.run, "read", broker.Address, "everybody", c.name, strconv.Itoa(half))
				read += succeed(t, c.run, "read", broker.Address, "everybody", c.name, strconv.Itoa(len(expected)-half))
				lines := strings.Split(strings.TrimSuffix(read, "\n"), "\n")
				slices.Sort(lines)
				if !slices.Equal(lines, expected) {
					t.Errorf("%d lines, not the %d that were written:\n%s", len(lines), len(expected), firstDifference(lines, expected))
				}
			})
		}
	})
}

func firstDifference(got, want []string) string {
	for n := range min(len(got), len(want)) {
		if got[n] != want[n] {
			return fmt.Sprintf("line %d is %.80q, not %.80q", n, got[n], want[n])
		}
	}
	return "the longer one goes on behind the end of the other"
}

func TestEveryClientManagesTopicsAndSharesPartitions(t *testing.T) {
	broker := start(t)
	stable := stableAddress(t, broker)
	createTopic(t, broker, "shared")
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			succeed(t, c.run, "admin", stable, "of-"+c.name)
			succeed(t, c.run, "share", broker.Address, "shared", "by-"+c.name)
		})
	}
}
