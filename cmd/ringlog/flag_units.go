package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ringlog/internal/base/units"
)

// acceptUnits gives every numeric flag the syntax of package units, chosen by its type and name.
func acceptUnits(root *cobra.Command) {
	everyCommand(root, func(command *cobra.Command) {
		command.Flags().VisitAll(func(flag *pflag.Flag) {
			switch flag.Value.Type() {
			case "duration":
				flag.Value = quantityFlag[time.Duration]{flag.Value, units.Duration}
				if flag.DefValue == "0s" {
					flag.DefValue = "0" // the only zero that help omits for a type it does not know
				}
			case "int", "int16", "int32", "int64":
				parse := units.Count
				if strings.HasSuffix(flag.Name, "bytes") {
					parse = units.Bytes
				}
				flag.Value = quantityFlag[int64]{flag.Value, parse}
			case "float64":
				parse := units.Number
				if strings.HasSuffix(flag.Name, "rate") {
					parse = units.Rate
				}
				flag.Value = quantityFlag[float64]{flag.Value, parse}
			}
		})
	})
}

// bytesPerSecond reads a throttle or a quota. Earlier releases read "80Mb/s" as bytes, so it only gets a warning.
func (app *application) bytesPerSecond(text string) (int64, error) {
	rate, err := units.BytesPerSecond(text)
	if size, sizeErr := units.Bytes(strings.TrimSuffix(text, "/s")); err != nil && sizeErr == nil {
		fmt.Fprintf(app.errorOutput, "warning: %v; using %d bytes per second\n", err, size)
		return size, nil
	}
	return rate, err
}

// quantityFlag converts a value to the plain form that pflag's own types read.
type quantityFlag[T time.Duration | int64 | float64] struct {
	pflag.Value
	parse func(string) (T, error)
}

// Set implements pflag.Value.
func (f quantityFlag[T]) Set(text string) error {
	value, err := f.parse(text)
	if err == nil {
		if f.Value.Set(fmt.Sprint(value)) != nil {
			return errors.New("out of range") // pflag would say that it is no integer
		}
		return nil
	}
	if strings.HasPrefix(text, "-") && f.Value.Set(text) == nil {
		return nil // the command decides what a negative size or duration means
	}
	// pflag quotes the value itself.
	return errors.New(strings.TrimPrefix(strings.TrimPrefix(err.Error(), fmt.Sprintf("%q ", text)), "is "))
}
