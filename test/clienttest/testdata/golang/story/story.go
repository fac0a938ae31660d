// Package story is what every Go client is asked to do; see doc.go of
// test/clienttest for the commands, and python/story.py for the same in Python.
package story

import (
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"
)

// Codecs are those in which every client writes.
var Codecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

const recordsOfACodec = 10

// Patience is how long a client waits for what must happen.
const Patience = 60 * time.Second

// Record is one of those that a client writes. The last of a codec has no value.
type Record struct {
	Key    string
	Value  []byte
	Origin string // the content of the header "origin"
}

// Records returns what a client writes in one codec.
func Records(client, codec string) []Record {
	records := make([]Record, recordsOfACodec)
	for number := range records {
		key := fmt.Sprintf("%s-%s-%d", client, codec, number)
		records[number] = Record{Key: key, Value: []byte(strings.Repeat(key+" ", 20)), Origin: client}
	}
	records[recordsOfACodec-1].Value = nil
	return records
}

// Show prints a record that was read.
func Show(key, value []byte, headers ...string) {
	text := strings.TrimSpace(string(value))
	if value == nil {
		text = "null"
	}
	fmt.Printf("%s\t%s\t%s\n", key, text, strings.Join(headers, ","))
}

// Until waits until something has happened.
func Until(what string, happened func() bool) error {
	deadline := time.Now().Add(Patience)
	for !happened() {
		if time.Now().After(deadline) {
			return errors.New("never happened: " + what)
		}
		time.Sleep(20 * time.Millisecond)
	}
	return nil
}

// Count calls step with 1, 2, 3, ... and a pause after each, until it fails.
func Count(step func(number int64) error) error {
	for number := int64(1); ; number++ {
		if err := step(number); err != nil {
			return err
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// Brokers splits the address argument.
func Brokers(address string) []string { return strings.Split(address, ",") }

// Client has a method for each command.
type Client interface {
	Write(address, topic string) error
	Read(address, topic, group string, count int) error
	Share(address, topic, group string) error
	Admin(address, topic string) error
	Transact(address, topic string) error
	Follow(address, topic, group string) error
	Count(address, topic, group string) error
}

// Idempotent is a Client that has an idempotent producer.
type Idempotent interface {
	Pipe(address, topic string) error
}

// Tell runs the command of the program's arguments.
func Tell(client Client) {
	log.SetFlags(0)
	var err error
	switch address, topic := os.Args[2], os.Args[3]; os.Args[1] {
	case "write":
		err = client.Write(address, topic)
	case "pipe":
		err = client.(Idempotent).Pipe(address, topic)
	case "read":
		var count int
		if _, err = fmt.Sscan(os.Args[5], &count); err == nil {
			err = client.Read(address, topic, os.Args[4], count)
		}
	case "share":
		err = client.Share(address, topic, os.Args[4])
	case "admin":
		err = client.Admin(address, topic)
	case "transact":
		err = client.Transact(address, topic)
	case "follow":
		err = client.Follow(address, topic, os.Args[4])
	case "count":
		err = client.Count(address, topic, os.Args[4])
	default:
		err = errors.New("no such command: " + os.Args[1])
	}
	if err != nil {
		log.Fatal(err)
	}
}
