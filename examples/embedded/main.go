// Command embedded keeps a durable log inside its own process. It appends its arguments and prints the whole log.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strings"

	"ringlog/extension"
	"ringlog/server"
)

func main() {
	if err := run(context.Background(), "notes-data", strings.Join(os.Args[1:], " "), os.Stdout); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, dir, note string, out io.Writer) (err error) {
	config, err := server.LoadConfig([]string{"data-dir=" + dir, "kafka-addr=127.0.0.1:0", "admin-addr=off", "memory=64MiB"})
	if err != nil {
		return err
	}
	broker, err := server.Start(ctx, config)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, broker.Shutdown(ctx)) }()

	stored, err := broker.Log().Append(ctx, "notes", 0, extension.Record{Value: []byte(note)})
	if err != nil {
		return err
	}
	for r, err := range broker.Log().Subscribe(ctx, "notes", 0, extension.Earliest) {
		if err != nil {
			return err
		}
		if fmt.Fprintf(out, "%d %s\n", r.Offset, r.Value); r.Offset == stored[0].Offset {
			break
		}
	}
	return nil
}
