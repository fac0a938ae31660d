package consoletest

import (
	"os/exec"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/clusterstatus"
	"ringlog/admin/health"
	"ringlog/test/kit/ringlogtest"
)

// mirror copies the topic "legacy" from a new broker, which it returns.
func (s *site) mirror() *ringlogtest.Broker {
	source := ringlogtest.Start(s.t, ringlogtest.Options{})
	client, err := kgo.NewClient(kgo.SeedBrokers(source.Address))
	must(s.t, err)
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopic(s.t.Context(), 1, 1, nil, "legacy")
	must(s.t, err)
	if output, err := exec.Command(ringlogtest.Binary(s.t), "mirror", "create", "east", "--source", source.Address, "--topics", "legacy", "--brokers", s.Nodes[0].Kafka, "--timeout", "1m").CombinedOutput(); err != nil {
		s.t.Fatalf("%v: %s", err, output)
	}
	return source
}

func (s *site) testMirrors(b *browser) {
	source := s.mirror()
	b.visit(s.ui("topics"), "legacy mirrored")
	b.visit(s.ui("mirrors"), "east", "legacy\tmirroring")
	b.sound()
	source.Kill()
	b.visit(s.ui("overview"), "Mirror east is not copying")
	if status, err := clusterstatus.Fetch(s.t.Context(), s.kafka, time.Minute); err != nil ||
		!slices.ContainsFunc(status.Findings, func(p health.Problem) bool { return p.Kind == health.MirrorFailing }) {
		s.t.Errorf("cluster status does not report the mirror: %+v, %v", status.Findings, err)
	}
}
