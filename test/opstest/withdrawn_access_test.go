package opstest

import (
	"testing"

	"ringlog/test/kit/testenv"
)

func TestRestoredBrokersDenyWhatNewerMetadataTookAway(t *testing.T) {
	testenv.SoakOnly(t)
	s := startRestoreSite(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
	s.run("topic create payroll", "")
	s.run("acl create --allow-principal ANONYMOUS --topic opened --operation describe", "")
	restores := []func(){s.snapshot(s.Nodes[0]), s.snapshot(s.Nodes[1])}
	s.run("acl create --deny-principal ANONYMOUS --topic payroll --operation all", "")
	held := s.Nodes[2]
	must(t, held.Stop())
	s.Kill()
	for _, restore := range restores {
		restore()
	}
	s.startLed(s.Nodes[:2]...)
	s.run("acl create --allow-principal ANONYMOUS --topic opened --operation all", "") // the quorum's own change stays in force
	s.run("topic describe payroll", "payroll")
	must(t, held.Launch())
	commands := s.awaitConflict(held)
	held.Kill()
	for _, prepare := range []func(){func() {}, func() { s.Kill(); s.startLed(s.Nodes[:2]...) }} {
		prepare()
		s.fails(s.argv("topic describe payroll"), "AUTHORIZATION_FAILED")
		s.write()
	}
	s.run("topic create opened --replication-factor 2", "")
	s.remedy(commands, "cluster metadata discard")
	must(t, held.Start(t.Context()))
	s.eventually("topic describe payroll", "payroll")
}
