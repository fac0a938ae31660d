package sizing

// The answer as arithmetic that a reader can repeat. Each resource has a demand, which is a multiple of the load, and a
// supply per broker. A broker count is demand over supply, and a capacity is supply over the demand of one record.
// TestPrintedArithmeticHolds evaluates the printed text, which keeps it equal to the model.

import (
	"fmt"
	"slices"
	"strings"
)

// balance has the expressions of one resource.
type balance struct{ label, multiple, supply string }

func factor(value float64) string { return digits(value, 4) }

func balanceOf(resource string, v map[string]float64) balance {
	replicas, planned := "replicas "+factor(v["replicas"]), " x "+Fraction.Format(v["utilization"])
	followers, groups := "followers "+factor(v["replicas"]-1), "groups "+factor(v["groups"])
	perGB := func(name string) string { return factor(v[name]) + " s/GB" }
	disks := ""
	if v["disks"] > 1 {
		disks = factor(v["disks"]) + " x "
	}
	switch resource {
	case "network":
		copies := followers + " + " + groups
		if v["upload_out"] > 0 {
			copies += " + uploads " + factor(1/v["peak"])
		}
		if v["full_duplex"] == 0 {
			copies = replicas + " + " + copies
		} else if v["ingress"] > v["egress"] {
			copies = replicas
		}
		return balance{"network", bracketSum(copies), BitRate.Format(v["nic"]) + " / 8 x " + Fraction.Format(v["nic_efficiency"]) + planned}
	case "storage":
		kept := Seconds.Format(v["stored"] / v["ingest"] / v["replicas"])
		return balance{"storage", kept + " x " + replicas, disks + Bytes.Format(v["disk_size"]) + " x " + Fraction.Format(v["disk_fill"])}
	case "disk throughput":
		copies := replicas + " x amplification " + factor(v["amplification"])
		if v["disk_load"] > v["disk_writes"] {
			copies += " + " + groups + " x interference " + Fraction.Format(v["read_interference"])
		}
		return balance{"disk", bracketSum(copies), disks + ByteRate.Format(v["disk_throughput"]) + planned}
	case "CPU":
		cost := fmt.Sprintf("(%s + %s x %s + %s x %s)", perGB("cpu_produce"), followers, perGB("cpu_replicate"), groups, perGB("cpu_consume"))
		return balance{"CPU", cost, "cores " + factor(v["cores"]) + planned}
	case "serial stage":
		return balance{"serial", replicas + " x " + perGB("cpu_serial"), "1 core" + planned}
	}
	return balance{"IOPS", replicas + " / " + Bytes.Format(v["ingress"]/v["disk_operations"]) + " per write", disks + PerSecond.Format(v["disk_iops"]) + planned}
}

func bracketSum(expression string) string {
	if strings.Contains(expression, "+") {
		return "(" + expression + ")"
	}
	return expression
}

// load returns the line that derives the load, and the load without and with peak and headroom.
func (p *Plan) load() (line, average, planned string) {
	v := p.answered
	text := Bytes.Format(v["record_bytes"])
	if v["compression"] != 1 {
		text += " / compression " + factor(v["compression"])
	}
	if framing := v["log_record"] - v["record_bytes"]/v["compression"]; framing > 0 {
		text = "(" + text + " + framing " + factor(framing) + " B)"
	}
	label, unit, amount := "record: ", Bytes, v["log_record"]
	if p.Capacity == nil {
		label, unit, amount = "load: "+PerSecond.Format(v["rate"])+" x ", ByteRate, v["ingest"]
	}
	if v["peak"] != 1 {
		text += " x peak " + factor(v["peak"])
	}
	planned = unit.Format(amount * v["peak"] * (1 + v["headroom"]))
	return fmt.Sprintf("%s%s x headroom %s = %s", label, text, factor(1+v["headroom"]), planned), unit.Format(amount), planned
}

// arithmetic derives the scarcest resources, at most so many.
func (p *Plan) arithmetic(resourcesMax int) []string {
	v := p.answered
	first, average, planned := p.load()
	lines := []string{first}
	for _, limit := range limits(v)[:resourcesMax] {
		if limit.Brokers == 0 {
			break
		}
		b, load := balanceOf(limit.Resource, v), planned
		if limit.Resource == "storage" {
			load = "average " + average
		}
		if c := p.Capacity; c != nil {
			lines = append(lines, fmt.Sprintf("%s: %s x (%s) / (%s x %s) = %s", b.label, brokerCount(c.Brokers), b.supply, load, b.multiple, PerSecond.Format(c.Rate*c.Brokers/limit.Brokers)))
		} else {
			lines = append(lines, fmt.Sprintf("%s: %s x %s / (%s) = %s", b.label, load, b.multiple, b.supply, factor(limit.Brokers)))
		}
	}
	return lines
}

// arithmetic prints a line that several plans share once.
func (plans Plans) arithmetic(resourcesMax int) []string {
	heading, v := "Brokers for each resource; the highest, rounded up", plans[0].values
	if v["zones"] > 1 {
		heading += " to a multiple of " + Count.Format(v["zones"])
	}
	heading += ", counts:"
	if plans[0].Capacity != nil {
		heading = "Average records/s that each resource allows; the lowest counts:"
	} else if slices.ContainsFunc(plans, func(p *Plan) bool { return p.Binding == "replication factor" }) {
		heading = strings.TrimSuffix(heading, ":") + ", but at least " + Count.Format(v["replicas"]) + ":"
	}
	lines := []string{heading}
	for _, p := range plans {
		for _, line := range p.arithmetic(resourcesMax) {
			if !slices.Contains(lines, line) {
				lines = append(lines, line)
			}
		}
	}
	return lines
}
