package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"ringlog/admin/dump"
	"ringlog/admin/health"
	"ringlog/admin/unlisted"
	"ringlog/broker"
	"ringlog/cluster/rpc"
	"ringlog/engine"
	"ringlog/meta"
	"ringlog/replication/salvage"
	"ringlog/server/internal/nodedir"
)

// unlistedLogs serves `ringlog cluster logs`.
type unlistedLogs struct {
	server *Server
	list   rpc.Stub[struct{}, localLogs]
	drop   rpc.Stub[[]string, []string]

	mu        sync.Mutex
	described map[meta.LogID]unlisted.Log // an unlisted log does not change
}

// localLogs are the unlisted logs of one broker.
type localLogs struct {
	Logs []unlisted.Log
	// DiskOffline says that there may be more.
	DiskOffline bool
}

func (s *Server) serveUnlistedLogs() *unlistedLogs {
	u := &unlistedLogs{server: s}
	u.list = rpc.Handle(s.broker.Peers(), rpc.UnlistedLogs, u.listLocal)
	u.drop = rpc.Handle(s.broker.Peers(), rpc.DropUnlistedLogs, u.dropLocal)
	return u
}

func (u *unlistedLogs) listLocal(ctx context.Context, _ struct{}) (localLogs, error) {
	var logs []unlisted.Log
	u.mu.Lock()
	defer u.mu.Unlock()
	s, stores, described := u.server, map[int]*dump.Store{}, map[meta.LogID]unlisted.Log{}
	for _, id := range s.broker.UnlistedLogs() {
		log, known := u.described[id]
		if disk, _ := s.engine.DiskOf(engine.LogID(id)); !known || log.Error != "" && log.Bytes == 0 {
			if ctx.Err() != nil {
				maps.Copy(described, u.described) // a repeated request goes on from here
				break
			}
			log = unlisted.Log{Broker: s.config.nodeID, ID: id.String(), OutdatedOn: s.disks.outdatedOn(engine.LogID(id))}
			var err error
			if stores[disk] == nil {
				stores[disk], err = dump.Open(os.DirFS(s.engine.Disks()[disk].Directory))
			}
			if err == nil {
				err = describeUnlisted(stores[disk], id, &log)
			}
			if err != nil && log.Topic == "" {
				err = errors.Join(err, describeNameless(ctx, filepath.Join(s.engine.Disks()[disk].Directory, id.String()), &log))
			}
			if s.disks.duplicated(engine.LogID(id)) {
				err = errors.New("it is on several disks, and only one copy is shown")
			}
			if err != nil {
				log.Error = err.Error()
			}
		}
		described[id], logs = log, append(logs, log)
	}
	u.described = described
	return localLogs{logs, len(s.disks.offlineDisks()) > 0}, ctx.Err()
}

// describeUnlisted reads a log's files, into which startup has replayed the journal.
func describeUnlisted(store *dump.Store, id meta.LogID, log *unlisted.Log) error {
	stored, err := store.Log(id)
	if err != nil {
		return err
	}
	summary := stored.Summary(nil)
	log.SetLabel(summary.Label)
	log.StartOffset, log.EndOffset, log.Bytes = summary.StartOffset, summary.EndOffset, summary.Bytes
	for _, epoch := range stored.Manifest.Epochs {
		log.LastEpoch = max(log.LastEpoch, epoch.Epoch)
	}
	_, err = stored.Batches(nil, max(summary.EndOffset-1, 0), math.MaxInt64, func(at dump.Located) bool { // the manifest may lag after a crash
		log.LastEpoch, log.LastTimestamp = max(log.LastEpoch, at.Batch.LeaderEpoch()), time.UnixMilli(at.Batch.MaxTimestamp()).UTC()
		return true
	})
	if log.LastTimestamp.Year() > 9999 || log.LastTimestamp.Year() < 1970 { // producers choose it, and JSON has no such years
		log.LastTimestamp = time.Time{}
	}
	if summary.Error != "" {
		return errors.New(summary.Error)
	}
	return err
}

// describeNameless reads all of a log that has no usable manifest, so that it is not taken for an empty one.
func describeNameless(ctx context.Context, directory string, log *unlisted.Log) error {
	source, err := salvage.NewSource(directory, nil)
	if err != nil {
		return err
	}
	size := int64(0)
	remains, err := source.Inspect(ctx, 0, false, func(bytes int) { size += int64(bytes) })
	if err != nil {
		return err
	}
	log.StartOffset, log.EndOffset, log.LastEpoch, log.Bytes = remains.Start, remains.End, max(remains.LastEpoch, 0), size
	if len(remains.Gaps) > 0 && remains.Gaps[0].From == remains.Start {
		log.StartOffset = remains.Gaps[0].To
	}
	return nil
}

func (u *unlistedLogs) dropLocal(ctx context.Context, texts []string) (dropped []string, err error) {
	var ids []meta.LogID
	for _, text := range texts {
		ids = append(ids, nodedir.ParseID(text))
	}
	removed, err := u.server.broker.RemoveUnlistedLogs(ctx, ids)
	for _, id := range removed {
		dropped = append(dropped, id.String())
	}
	return dropped, err
}

// Serve implements kafka.UnlistedLogs.
func (u *unlistedLogs) Serve(ctx context.Context, body []byte) []byte {
	var request unlisted.Request
	var response unlisted.Response
	err := json.Unmarshal(body, &request)
	if err == nil {
		response, err = u.serve(ctx, request)
	}
	if err != nil {
		response.Error = err.Error()
	}
	response.Logs = append([]unlisted.Log{}, response.Logs...)
	encoded, _ := json.Marshal(response) // every field has a JSON form
	return encoded
}

func (u *unlistedLogs) serve(ctx context.Context, r unlisted.Request) (unlisted.Response, error) {
	if held := u.server.metadata.heldNodes(); len(held) > 0 && (r.Op == unlisted.OpDrop || r.Op == unlisted.OpAdopt && !r.DryRun || r.Loss != nil && len(r.Loss.Accept) > 0) {
		return unlisted.Response{}, fmt.Errorf("nodes %v hold metadata that may list these logs; keep or discard it first: see ringlog cluster status", held)
	}
	if r.Op == unlisted.OpAcceptLoss && r.Loss != nil {
		loss, err := u.server.broker.Repair().Lost.Accept(ctx, *r.Loss)
		return unlisted.Response{Loss: &loss}, err
	}
	var brokers []int32
	for _, b := range u.server.broker.Image().Brokers() {
		brokers = append(brokers, b.ID)
	}
	listed, failures := u.list.CallEach(ctx, brokers, struct{}{})
	all := unlisted.Response{Missing: slices.AppendSeq(u.server.broker.Image().Unregistered(), maps.Keys(failures))}
	for id, local := range listed {
		if all.Logs = append(all.Logs, local.Logs...); local.DiskOffline {
			all.Missing = append(all.Missing, id)
		}
	}
	slices.Sort(all.Missing)
	slices.SortFunc(all.Logs, func(a, b unlisted.Log) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.ID, b.ID))
	})
	switch r.Op {
	case unlisted.OpList:
		return all, nil
	case unlisted.OpAdopt:
		return u.adopt(ctx, r, all)
	case unlisted.OpDrop:
		dropped, failures := u.drop.CallEach(ctx, slices.Collect(maps.Keys(listed)), r.IDs)
		all.Logs = slices.DeleteFunc(all.Logs, func(l unlisted.Log) bool { return !slices.Contains(dropped[l.Broker], l.ID) })
		return all, errors.Join(slices.Collect(maps.Values(failures))...)
	}
	return unlisted.Response{}, fmt.Errorf("unknown operation %.20q", r.Op)
}

func (u *unlistedLogs) adopt(ctx context.Context, r unlisted.Request, all unlisted.Response) (unlisted.Response, error) {
	if len(all.Missing) > 0 && !r.Partial {
		return unlisted.Response{Missing: all.Missing}, fmt.Errorf("brokers %v did not respond or have an offline disk, and may have more complete logs; start them with all their disks, or add --partial", all.Missing)
	}
	r.Authorizing = u.server.config.authority.Enforcing()
	plan, err := unlisted.Plan(u.server.broker.Image(), all.Logs, r)
	if plan.Missing = all.Missing; err != nil || r.DryRun {
		return plan, err
	}
	logs := map[int32]broker.AdoptedLog{}
	for _, l := range plan.Logs {
		logs[l.Partition] = broker.AdoptedLog{Broker: l.Broker, ID: nodedir.ParseID(l.ID), LastEpoch: l.LastEpoch}
	}
	err = u.server.broker.AdoptLogs(ctx, plan.Topic, int32(len(plan.Logs)+len(plan.EmptyPartitions)), logs, unlisted.AdoptedConfigs(u.server.broker.Image(), r.Topic))
	if errors.Is(err, broker.ErrAdoptedNotReady) { // the adoption is committed, and cannot be repeated
		plan.Warnings = append(plan.Warnings, "some logs of the topic are offline or still opening; check ringlog cluster status before you use it or drop other logs", err.Error())
		return plan, nil
	}
	return plan, err
}

// countUnlistedLogs returns how many unlisted logs are unexplained, and how many are left over.
func (s *Server) countUnlistedLogs() (unexplained, leftOver int) {
	for _, id := range s.broker.UnlistedLogs() {
		if s.metadata.leftOver.has(id) {
			leftOver++
		} else {
			unexplained++
		}
	}
	return unexplained, leftOver
}

// unlistedMoves describes the directories of interrupted moves whose log no metadata lists. They may be its only copy.
func (s *Server) unlistedMoves(image *meta.Image) (all []health.Withheld) {
	moves := s.engine.InterruptedMoves()
	if len(moves) == 0 {
		return nil
	}
	listed := image.ListedLogs()
	for id, path := range moves {
		if !listed[meta.LogID(id)] {
			all = append(all, health.Withheld{Path: path, Logs: 1, RenameTo: meta.LogID(id).String()})
		}
	}
	slices.SortFunc(all, func(a, b health.Withheld) int { return strings.Compare(a.Path, b.Path) })
	return all
}
