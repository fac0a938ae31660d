package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestJSONInputKeepsOrRejectsEveryValue(t *testing.T) {
	for fields, want := range map[string]string{
		`"partition":2.0,"offset":7.0,"timestamp":1700000000123.0`: "2 1700000000123 []",
		`"partition":"3","ts":1.7e12`:                              "3 1700000000000 []",
		`"partition":0,"ts":0,"headers":{"h":"x","a":1,"h":"y"}`:   "0 0 [{a 1} {h x} {h y}]",
		`"partition":0,"ts":0,"headers":[{"key":"n","value":5}]`:   "0 0 [{n 5}]",
		`"partition":0,"ts":0,"headers":["n",5]`:                   "0 0 [{n 5}]",
		`"partition":NaN`:                                          "leave the field out",
		`"partition":0,`:                                           "trailing comma",
		`"partition":0 // first`:                                   "Markdown fences",
		"\"partition\":0}\r{":                                      "not CR alone",
		`"partition":1.5`:                                          "not a partition number",
		`"partition":0,"value":"a","Value":"b"`:                    "given twice",
		`"partition":0,"headers":[{"key":"a","key":"b"}]`:          "given twice",
	} {
		record, err := fromJSON([]byte("{"+fields+"}"), true)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%d %d %s", record.Partition, record.Timestamp.UnixMilli(), record.Headers)
		}
		if !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %s, want %s", fields, got, want)
		}
	}
}
