package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/broker/internal/repairer"
	"ringlog/cluster/rpc"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

// votersTimeout bounds the wait for the controller to change the voters.
const votersTimeout = 20 * time.Second

func findMember(image *meta.Image, id int32) (meta.Member, error) {
	m, ok := image.Member(id)
	switch {
	case !image.Clustered():
		return m, meta.ErrNotClustered
	case !ok:
		return m, fmt.Errorf("%w: %d", meta.ErrUnknownBroker, id)
	}
	return m, nil
}

// SetVoter makes a member a voter of the metadata quorum, or a learner. A second voter waits for the third.
func (b *Broker) SetVoter(ctx context.Context, id int32, voter bool) error {
	image := b.Image()
	if _, err := findMember(image, id); err != nil {
		return err
	}
	ids := nominatedExcept(image, id)
	if voter {
		ids = append(ids, id)
	}
	return b.nominate(ctx, ids, id)
}

func nominatedExcept(image *meta.Image, id int32) []int32 {
	_, nominated := image.Voters()
	return slices.DeleteFunc(nominated, func(other int32) bool { return other == id })
}

// nominate names the voters and waits until one member has its new role.
func (b *Broker) nominate(ctx context.Context, ids []int32, changed int32) error {
	ctx, cancel := context.WithTimeout(ctx, votersTimeout)
	defer cancel()
	if _, err := b.node.ProposeChange(ctx, meta.NominateVoters{IDs: ids}); err != nil {
		return err
	}
	return b.node.Await(ctx, func(image *meta.Image) bool {
		m, _ := image.Member(changed)
		return m.Voter == m.Nominated || m.Nominated && len(ids) == 2
	})
}

// Unregister removes a node without replicas from the cluster, which stops its process. A live learner that may vote, if
// there is one, takes over its vote. Dedicated controllers come first.
func (b *Broker) Unregister(ctx context.Context, id int32) error {
	image := b.Image()
	m, err := findMember(image, id)
	if err != nil {
		return err
	}
	for topic, p := range image.Partitions() {
		if slices.Contains(p.Replicas, id) {
			return fmt.Errorf("%w: broker %d still has a replica of %s-%d; use ringlog cluster decommission", meta.ErrInvalidRequest, id, topic.Name, p.ID)
		}
	}
	if err := b.checkNoSalvage(ctx, id); err != nil {
		return err
	}
	image = b.Image() // the check may have waited
	if m.Voter || m.Nominated {
		ids, withdrawn := nomineesAfter(image, m)
		if err := b.nominate(ctx, ids, id); err != nil {
			return err
		}
		if len(withdrawn) > 0 {
			b.log.Warn("nodes that are down will not get their votes back; use ringlog cluster voters add if they return", "nodes", withdrawn, "voters", ids)
		}
	}
	if _, err = b.node.ProposeChange(ctx, meta.ChangeMember{ID: id, Incarnation: m.Incarnation, Op: meta.MemberRemove}); err == nil {
		b.log.Info("broker removed from the cluster", "node", id)
	}
	return err
}

// nomineesAfter returns who is to vote once a member has left. No nomination may name a nominee that is down and has
// no vote yet, so after a recovery two of them would block each other's removal. They are withdrawn, unless a voter leaves.
func nomineesAfter(image *meta.Image, leaving meta.Member) (ids, withdrawn []int32) {
	_, nominated := image.Voters()
	for _, id := range nominatedExcept(image, leaving.ID) {
		if m, _ := image.Member(id); m.Voter || image.Alive(id) || leaving.Voter {
			ids = append(ids, id)
		} else {
			withdrawn = append(withdrawn, id)
		}
	}
	for _, spare := range append(image.MembersWith(meta.RoleController), image.MembersWith(meta.RoleCombined)...) {
		if len(ids) < len(nominated) && spare.ID != leaving.ID && !spare.Nominated && image.Alive(spare.ID) && !image.Cordoned(spare.ID) {
			ids = append(ids, spare.ID)
		}
	}
	return ids, withdrawn
}

// removalWait is how long one request to remove a broker waits for it to delete its former replicas, or to set them aside.
const removalWait = 5 * time.Second

func (b *Broker) serveSalvageCounts(context.Context, struct{}) (adminwire.SalvageCounts, error) {
	counts := b.repair.Report().Counts()
	counts.Stuck = b.repair.Remover.StuckLogs()
	return counts, nil
}

// checkNoSalvage rejects the removal of a running broker that has unresolved salvage, or may have: nobody could reach
// it afterwards. While the broker is still comparing its former replicas, the error is context.DeadlineExceeded.
func (b *Broker) checkNoSalvage(ctx context.Context, id int32) error {
	for deadline := time.Now().Add(removalWait); ctx.Err() == nil; pacing.Sleep(ctx, repairer.RemovalRetryMin) {
		// The image is older than the counts, so they include what its removed logs have left.
		image, pending := b.Image(), int64(0)
		if !slices.Contains(node.Unfenced(image), id) {
			if _, isBroker := image.Broker(id); isBroker {
				b.log.Warn("removing a broker that is down: its salvage counts as missing, and its held logs are no longer reported", "node", id)
			}
			return nil
		}
		for _, t := range image.Tombstones() {
			if slices.Contains(t.Brokers, id) && image.MayHaveTopicOf(t) {
				pending++
			}
		}
		counts, err := b.calls.salvageCounts.Call(ctx, id, struct{}{})
		late := time.Now().After(deadline)
		switch {
		case errors.Is(err, rpc.ErrFenced):
			return nil
		case err != nil:
			return fmt.Errorf("%w: cannot check the salvage of broker %d; try again: %v", meta.ErrInvalidRequest, id, err)
		case counts.Unresolved.Entries+counts.Lost.Entries+counts.Held > 0:
			return fmt.Errorf("%w: broker %d has records that were set aside; replay or drop them first, see ringlog salvage list", meta.ErrInvalidRequest, id)
		case counts.UnreadDisks > 0:
			return fmt.Errorf("%w: broker %d cannot read a disk that may hold salvage; restart it with that disk, or give the disk up: stop the broker and repeat the command",
				meta.ErrInvalidRequest, id)
		case pending <= counts.Stuck:
			return nil
		case late:
			return fmt.Errorf("%w: broker %d is still comparing %d former replica(s) with their leaders; try again", context.DeadlineExceeded, id, pending-counts.Stuck)
		}
	}
	return ctx.Err()
}
