package clientmetrics

import (
	"math"

	"google.golang.org/protobuf/encoding/protowire"
)

// Field numbers of opentelemetry.proto.metrics.v1.
const (
	fieldResourceMetrics = 1 // of MetricsData
	fieldScopeMetrics    = 2 // of ResourceMetrics
	fieldMetrics         = 2 // of ScopeMetrics
	fieldName            = 1 // of Metric
	fieldGauge           = 5
	fieldSum             = 7
	fieldDataPoints      = 1 // of Gauge and Sum
	fieldAsDouble        = 4 // of NumberDataPoint
	fieldAsInt           = 6
)

// otlpDecoder picks the known metrics from a MetricsData message. It skips attributes, and does not allocate or recurse.
type otlpDecoder struct {
	values    values
	malformed bool
}

func decodeOTLP(data []byte) (values, error) {
	var d otlpDecoder
	d.each(data, fieldResourceMetrics, protowire.BytesType, func(resource []byte) {
		d.each(resource, fieldScopeMetrics, protowire.BytesType, func(scope []byte) {
			d.each(scope, fieldMetrics, protowire.BytesType, d.metric)
		})
	})
	if d.malformed {
		return values{}, ErrPayload
	}
	return d.values, nil
}

func (d *otlpDecoder) metric(message []byte) {
	var name []byte
	d.each(message, fieldName, protowire.BytesType, func(text []byte) { name = text })
	for m := range metricCount {
		if string(name) != metricNames[m] {
			continue
		}
		points := func(series []byte) {
			d.each(series, fieldDataPoints, protowire.BytesType, func(point []byte) { d.point(m, point) })
		}
		d.each(message, fieldGauge, protowire.BytesType, points)
		d.each(message, fieldSum, protowire.BytesType, points)
	}
}

func (d *otlpDecoder) point(m metric, message []byte) {
	d.each(message, fieldAsDouble, protowire.Fixed64Type, func(value []byte) {
		bits, _ := protowire.ConsumeFixed64(value)
		d.values.add(m, math.Float64frombits(bits))
	})
	d.each(message, fieldAsInt, protowire.Fixed64Type, func(value []byte) {
		bits, _ := protowire.ConsumeFixed64(value)
		d.values.add(m, float64(int64(bits)))
	})
}

// each visits the contents of a field, as often as the message has it.
func (d *otlpDecoder) each(message []byte, field protowire.Number, wanted protowire.Type, visit func([]byte)) {
	for len(message) > 0 && !d.malformed {
		number, kind, tagBytes := protowire.ConsumeTag(message)
		if d.malformed = tagBytes < 0 || kind == protowire.StartGroupType; d.malformed { // OTLP has no groups, which could nest
			return
		}
		value := message[tagBytes:]
		size := protowire.ConsumeFieldValue(number, kind, value)
		if d.malformed = size < 0; d.malformed {
			return
		}
		if message = value[size:]; number == field && kind == wanted {
			if kind == protowire.BytesType {
				value, _ = protowire.ConsumeBytes(value)
			}
			visit(value)
		}
	}
}
