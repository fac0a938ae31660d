// Command hotkey counts page views, most of which are for one page. That key would load a single partition, so the
// producer splits it into several keys and the consumer merges them again.
//
// A split key loses its order. Split only keys whose processing is commutative, such as sums and counts.
//
//	go run ./hotkey
package main

import (
	"context"
	"fmt"
	"strings"

	"ringlog/client"
	"ringlog/examples/internal/demo"
)

const (
	topic      = "views"
	partitions = 8
	separator  = "#" // occurs in no key
)

// splits is how many keys each hot key becomes. Some hash to the same partition, so use more than there are partitions.
var splits = map[string]int{"/home": 4 * partitions}

func main() {
	demo.Main(func(ctx context.Context, c *client.Client) error {
		views, load, err := count(ctx, c, 10_000)
		if err == nil {
			fmt.Println("views per page:", views)
			fmt.Println("records per partition:", load)
		}
		return err
	})
}

// split returns the key of the nth record. Other keys keep their partition and their order.
func split(key string, n int) string {
	if ways := splits[key]; ways > 1 {
		return fmt.Sprint(key, separator, n%ways)
	}
	return key
}

func merge(key string) string {
	key, _, _ = strings.Cut(key, separator)
	return key
}

func count(ctx context.Context, c *client.Client, total int) (views map[string]int, load map[int32]int, err error) {
	producer, consumer, err := demo.Open(ctx, c, topic, partitions)
	if err != nil {
		return nil, nil, err
	}
	defer consumer.Close(ctx)
	defer producer.Close(ctx)
	for n := 0; n < total && err == nil; n++ {
		page := "/home"
		if n%10 == 0 {
			page = "/about"
		}
		err = producer.ProduceAsync(ctx, client.Record{Topic: topic, Key: []byte(split(page, n))}, nil)
	}
	if err == nil {
		err = producer.Flush(ctx)
	}
	// In a group, each member would count its own partitions and a second stage would add the partial counts.
	views, load = map[string]int{}, map[int32]int{}
	for total > 0 && err == nil {
		var records []client.Record
		records, err = consumer.Poll(ctx)
		for _, r := range records {
			views[merge(string(r.Key))]++
			load[r.Partition]++
		}
		total -= len(records)
	}
	return views, load, err
}
