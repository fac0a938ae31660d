package meta

const kindElectLeadersAt commandKind = 120

// ElectLeadersAt replaces ElectLeaders once FeatureReviewedReplicas is finalized. A proposal that timed out can be
// committed much later, so each election names the state that it was decided on. Its result is an Applied with one
// error per election.
type ElectLeadersAt struct {
	Elections []FencedElection
}

// FencedElection is an Election that fails with ErrStalePartition once the partition has changed.
type FencedElection struct {
	Election
	// Epoch is the partition epoch, because a successor that has left the ISR and returned must be checked again. For an
	// unclean election, which a change of the ISR does not concern, it is the leader epoch.
	Epoch int32
}

func (e Election) epochOf(p *Partition) int32 {
	if e.Unclean {
		return p.LeaderEpoch
	}
	return p.PartitionEpoch
}

// At returns the command that carries out elections that were decided on image, at its feature level.
func (command ElectLeaders) At(image *Image) Command {
	if !image.Finalized(FeatureReviewedReplicas) {
		return command
	}
	fenced := make([]FencedElection, len(command.Elections))
	for n, e := range command.Elections {
		fenced[n] = FencedElection{e, -1}
		if topic, ok := image.TopicByID(e.Topic); ok {
			if p, ok := topic.Partition(e.Partition); ok {
				fenced[n].Epoch = e.epochOf(p)
			}
		}
	}
	return ElectLeadersAt{fenced}
}

func (command ElectLeadersAt) apply(c *change) (Result, error) {
	return updateEach(c, command.Elections, func(e FencedElection, p *Partition) error {
		stale := e.epochOf(p) != e.Epoch
		if err := c.next.carryOut(e.Election, p); err != nil || !stale {
			return err
		}
		return ErrStalePartition
	})
}

func (ElectLeadersAt) kind() commandKind { return kindElectLeadersAt }

func (command ElectLeadersAt) encode(e *encoder) {
	encodeList(e, command.Elections, func(v FencedElection) {
		e.election(v.Election)
		e.signed(int64(v.Epoch))
	})
}

func decodeElectLeadersAt(d *decoder) Command {
	return ElectLeadersAt{Elections: decodeList(d, func() FencedElection { return FencedElection{d.election(), d.int32()} })}
}
