package units

import "testing"

func TestSettingConvertsToTheUnitOfItsName(t *testing.T) {
	for _, test := range [][3]string{
		{"retention.ms", "7d", "604800000"}, {"retention.ms", "1h 30m", "5400000"}, {"retention.ms", "-1", "-1"},
		{"retention.ms", "010s", "10000"}, {"log.retention.hours", "2 weeks", "336"}, {"log.retention.minutes", "1.5H", "90"},
		{"retention.bytes", "1.5GiB", "1610612736"}, {"segment.bytes", "512Mi", "536870912"},
		{"io.max.bytes.per.second", "10 MB", "10000000"}, {"io.max.bytes.per.second", "1.5E308", "1.5E308"},
		{"retention.ms", "86,400,000", "86400000"}, {"flush.messages", "10k", "10000"}, {"leader.replication.throttled.rate", "10MB/s", "10000000"},
		{"broker.rack", "1d", "1d"},
	} {
		if got, err := Setting(test[0], test[1]); err != nil || got != test[2] {
			t.Errorf("%s=%s: got %s, %v; want %s", test[0], test[1], got, err, test[2])
		}
	}
}

func TestAmbiguousAndOverflowingValuesAreRejected(t *testing.T) {
	for _, test := range [][2]string{
		{"retention.ms", "1M"}, {"retention.ms", "1GB"}, {"retention.ms", "1,5d"}, {"retention.ms", "1 000ms"},
		{"retention.ms", "100000d100000d"}, {"log.retention.hours", "90m"},
		{"retention.bytes", "7d"}, {"retention.bytes", "1.000B"}, {"retention.bytes", "9999999999GiB"},
	} {
		if got, err := Setting(test[0], test[1]); err == nil {
			t.Errorf("%s=%s was read as %s", test[0], test[1], got)
		}
	}
}
