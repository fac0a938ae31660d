package units

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// check compares accepted texts with their values, and rejected ones with a part of their error.
func check[T comparable](t *testing.T, parse func(string) (T, error), accepted map[string]T, rejected map[string]string) {
	t.Helper()
	for text, want := range accepted {
		if got, err := parse(text); err != nil || got != want {
			t.Errorf("%q: got %v, %v; want %v", text, got, err, want)
		}
	}
	for text, cause := range rejected {
		if got, err := parse(text); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: got %v, %v; want an error with %q", text, got, err, cause)
		}
	}
}

func TestCount(t *testing.T) {
	check(t, Count, map[string]int64{
		"12": 12, "-1": -1, "−1": -1, "+7": 7, "010": 10, "0x10": 16, "3.0": 3, "1e3": 1000, "1_000": 1000, "50k": 50e3, "1.5M": 15e5, "1.024k": 1024,
		"1,000": 1000, "1'000": 1000, "1 000 000": 1e6, "1\u202f000": 1000, "1.000.000": 1e6, "\u00a012\u200b": 12, "9223372036854775807": 1<<63 - 1,
	}, map[string]string{
		"": "not an integer", "2.5": "not an integer", "12 0": "not an integer", "1,00,0": "not an integer", "1 0000": "not an integer", "1KiB": "not an integer",
		"1.000": "write 1000 or 1", "2,5": "decimal comma", "1.234,5": "write 1234.5", "0,500": "decimal comma", "1e30": "too large", "1e99999": "not an integer",
	})
}

func TestNumberAndFraction(t *testing.T) {
	check(t, Number, map[string]float64{"3x": 3, "2.5 ×": 2.5, "x3": 3, "4:1": 4, "1.125": 1.125, ".5": 0.5, "5.": 5, "2k": 2000, "1M": 1e6},
		map[string]string{"500m": "thousandths", "1:4": "not a number", "75%": "not a number", "NaN": "not a number", "1e999": "too large"})
	check(t, Fraction, map[string]float64{"0.2": 0.2, "20%": 0.2, "60\u00a0%": 0.6, "1": 1, "150%": 1.5},
		map[string]string{"20": "20% or 2000%", "0,2": "decimal comma", "2x": "not a fraction"})
	check(t, Switch, map[string]bool{"TRUE": true, "Yes": true, "off": false, "0": false}, map[string]string{"maybe": "true or false"})
}

func TestRate(t *testing.T) {
	check(t, Rate, map[string]float64{
		"0": 0, "0.125": 0.125, "200,000": 2e5, "50k msg/s": 5e4, "50 msgs/sec": 50, "1.5M": 15e5, "1.5m/s": 15e5, "5 mps": 5, "20K RPS": 2e4,
		"3 million records per minute": 5e4, "864M / Day": 1e4, "1200.125": 1200.125,
	}, map[string]string{
		"200.000": "write 200000 or 200", "1.500/s": "write 1500 or 1.5000", "5MB/s": "counts records", "1G/month": "months", "5/": "not a rate",
	})
}

func TestSizes(t *testing.T) {
	check(t, Bytes, map[string]int64{
		"4096": 4096, "0b": 0, "4096.0": 4096, "1e6": 1e6, "128KiB": 128 << 10, "16Gi": 16 << 30, "64m": 64 << 20, "4tb": 4e12, "8Gb": 8e9, "1.000GB": 1e9,
		"1.1k": 1126, "300 bytes": 300, "2 Gigabytes": 2e9, "1 mebibyte": 1 << 20, "1,024 MB": 1024e6, "1PB": 1e15,
	}, map[string]string{"1.024": "thousands", "1.5": "whole number", "1,5GiB": "decimal comma", "-1": "not", "1Gbit": "not", "1MB/s": "not", "10GbE": "not"})
	check(t, Size, map[string]float64{"512.5": 512.5, "4tb": 4e12, "16Gi": 16 << 30, "16G": 16 << 30, "7.681TB": 7681e9},
		map[string]string{"1.024": "1024", "1.024 B": "1024", "4.000 GB": "4000", "8Gb": "bits"})
}

func TestDataRates(t *testing.T) {
	check(t, LinkSpeed, map[string]float64{
		"100GBE": 1e11, "10gbe": 1e10, "25 GbE": 25e9, "10GigE": 1e10, "10GBASE-T": 1e10, "10G": 1e10, "100M": 1e8, "10Gb": 1e10, "1 GBit/s": 1e9,
		"1gbit": 1e9, "10gbps": 1e10, "10gb/s": 1e10, "2.5 Gigabit": 25e8, "125MB/s": 1e9, "125MBps": 1e9, "1Gibps": 1 << 30, "1e+10bps": 1e10,
	}, map[string]string{"10": "with a unit", "10Gi": "with a unit", "10GB": "Gbit/s or GB/s", "10GBPS": "bits or bytes", "1.000 Mbps": "thousands"})
	check(t, Throughput, map[string]float64{"0": 0, "500MB/s": 5e8, "500 MB/sec": 5e8, "1GiB/s": 1 << 30, "4Gbps": 5e8, "8Gb/s": 1e9, "8mbps": 1e6, "3.6TB/h": 1e9},
		map[string]string{"500": "with a unit", "500mb/s": "bits or bytes", "500MBPS": "bits or bytes"})
	check(t, BytesPerSecond, map[string]int64{"1000": 1000, "50MiB": 50 << 20, "10M/s": 10 << 20, "10mb/s": 1e7, "80Mbps": 1e7, "80Mbit/s": 1e7},
		map[string]string{"80Mb/s": "bits or bytes", "80MBPS": "bits or bytes"})
}

func TestDuration(t *testing.T) {
	check(t, Duration, map[string]time.Duration{
		"0": 0, "3 Days": 3 * day, "1d12h": 36 * time.Hour, "1 day, 12 hrs": 36 * time.Hour, "2 min": 2 * time.Minute, "1m 500ms": 60500 * time.Millisecond,
		"1.500s": 1500 * time.Millisecond, "+.5S": 500 * time.Millisecond, "1,000ms": time.Second, "PT1H30M": 90 * time.Minute, "P7D": 7 * day, "1y": 365 * day,
	}, map[string]string{
		"": "not", "P": "not", "30": "with a unit", "1h30": "with a unit", "1h 0": "with a unit", "-5s": "not", "1h-5m": "not",
		"1M": "minutes or months", "3 months": "30d", "P1M": "not", "1,5h": "decimal comma", "300y": "too large",
	})
	check(t, Seconds, map[string]float64{"300y": 300 * 365 * 86400, "1e-10s": 1e-10}, nil)
}

func TestList(t *testing.T) {
	check(t, func(text string) (string, error) { items, err := List(text); return fmt.Sprint(items), err }, map[string]string{
		"100,200": "[100 200]", "20k,40k": "[20k 40k]", "500,1k": "[500 1k]", "0,5k": "[0 5k]", "10,1e3": "[10 1e3]", "1,000Mbps": "[1,000Mbps]", "1,500,000": "[1,500,000]", "20,000, 40,000": "[20,000 40,000]",
	}, map[string]string{"2,5Gbps": "decimal comma", "2,500Mbps": "thousands", "1G,2,5G": "decimal comma", "20,000,50,000": "thousands"})
}

func FuzzAmountsAreNeverNegative(f *testing.F) {
	f.Add("1,000.5e3 KiB/s")
	f.Fuzz(func(t *testing.T, text string) {
		size, _ := Bytes(text)
		limit, _ := BytesPerSecond(text)
		duration, _ := Duration(text)
		speed, _ := LinkSpeed(text)
		if size < 0 || limit < 0 || duration < 0 || speed < 0 {
			t.Errorf("%q is negative: %d, %d, %s, %g", text, size, limit, duration, speed)
		}
	})
}
