package main

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// operator applies the remedies that status and the nodes' errors name, the least destructive first.
type operator struct {
	*run
	tried    map[string]int
	emptied  int
	wasReset bool // all metadata was given up
}

// may reports whether a remedy has attempts left, and uses one.
func (o *operator) may(attempts int, format string, arguments ...any) bool {
	remedy := fmt.Sprintf(format, arguments...)
	if o.tried[remedy]++; o.tried[remedy] > attempts {
		return false
	}
	o.logf("remedy: %s", remedy)
	return true
}

// act applies one remedy, if it is time for one. unchanged is the number of rounds since the last sign of progress.
func (o *operator) act(s status, unchanged int) (acted bool, err error) {
	if o.plan.Routine {
		return false, nil
	}
	for _, n := range o.filter(func(n *node) bool { return !n.Running() }) {
		if o.revive(n) {
			return true, o.start([]*node{n})
		}
	}
	if o.resetIntoNewCluster(s) {
		return true, o.start(o.members())
	}
	if s.Healthy || unchanged < remedyRounds/4 {
		return s.Healthy && o.finishMirror(s), nil
	}
	o.noteSalvage(s)
	if acted, err := o.undoFounding(s); acted {
		return true, errors.Join(err, o.start(o.members()))
	}
	acted = o.endSplit(s) || o.resolveConflict(s) || o.replaceDisks(s) || o.adoptLogs(s) || o.exportFormerClusters(s) || o.removeDuplicate(s) || o.followFix(s, false)
	if !acted && unchanged >= remedyRounds {
		acted = o.endWait(s) || o.restartLeftBehind(s) || o.removeAbsent(s) || o.followFix(s, true) || o.electUnlisted(s) || o.finishMirror(s)
	}
	if !acted && unchanged >= 3*remedyRounds/2 {
		acted, err = o.lastResort(s)
	}
	if acted {
		err = errors.Join(err, o.start(o.members()))
	}
	return acted, err
}

var lostCluster = regexp.MustCompile(`ringlog\.lost\.cluster\.id=\S+`)

// revive handles a node that has exited: first as a service manager would, then as its error says.
func (o *operator) revive(n *node) bool {
	words := n.lastWords()
	switch {
	case o.plan.has(Decommission) && strings.Contains(words, "removed from") && o.may(1, "switch off node %d, which is decommissioned", n.ID):
		o.retire(n)
	case o.may(2, "start node %d again", n.ID):
	case strings.Contains(words, "discard.last.copies") && o.may(1, "let node %d discard its last copies", n.ID):
		n.settings = append(n.settings, "ringlog.discard.last.copies=true")
	case lostCluster.MatchString(words) && o.may(2, "give up the former cluster of node %d", n.ID):
		n.settings = append(n.settings, lostCluster.FindString(words))
	case o.resetAlone(n, words), o.acceptOlderDisk(n, words), o.moveDiskAside(n, words), o.relocateLostMetadata(n, words):
	case strings.Contains(words, "--join") && o.may(1, "make node %d join", n.ID):
		o.command(remedyTimeout, "cluster", "recover", "--data-dir", n.dataDirs(), "--join")
	case (strings.Contains(words, "no disk is online") || strings.Contains(words, "run ringlog disk replace")) && o.may(2, "replace the disks of node %d", n.ID):
		o.replaceEmptyDisks(n)
	default:
		return false
	}
	return true
}

// undoFounding keeps the one of two clusters with the same voters that has more data, and empties the other's nodes.
func (o *operator) undoFounding(s status) (bool, error) {
	for _, p := range s.Findings {
		if p.Kind != "cluster-refounded" || !o.may(2, "give up one of the two clusters") {
			continue
		}
		return true, o.keepOneCluster(o.namedIn(p.Summary))
	}
	return false, nil
}

// keepOneCluster chooses between the cluster of the named nodes and that of the others that run.
func (o *operator) keepOneCluster(named []*node) error {
	serving := o.filter(func(n *node) bool { return n.Running() && !slices.Contains(named, n) })
	o.halt(o.members(), (*node).stop) // also so that they forget the callers
	o.forgetRestarts()
	if len(o.copies(named)) <= len(o.copies(serving)) {
		return o.changeDisks(named, "", wipe)
	}
	err := o.changeDisks(serving, "", wipe)
	o.recoverCluster(step{}, nil)
	return err
}

func (o *operator) namedIn(summary string) []*node {
	ids, _, _ := strings.Cut(strings.TrimPrefix(summary, "nodes ["), "]")
	return o.filter(func(n *node) bool { return slices.Contains(strings.Fields(ids), fmt.Sprint(n.ID)) })
}

// endSplit makes the nodes of another generation join the one that reports them.
func (o *operator) endSplit(s status) bool {
	for _, p := range s.Findings {
		if named := o.namedIn(p.Summary); p.Kind == "cluster-split" && o.may(2, "make the other generation join") {
			o.halt(named, (*node).stop)
			for _, n := range named {
				o.command(remedyTimeout, "cluster", "recover", "--data-dir", n.dataDirs(), "--join")
			}
			return true
		}
	}
	return false
}

// restartLeftBehind follows the fix for a broker that runs and does not rejoin, but only if its log blames the generation.
// Any other broker that needs a restart is a finding.
func (o *operator) restartLeftBehind(s status) bool {
	for _, p := range s.Findings {
		if p.Kind != "broker-down" {
			continue
		}
		for _, n := range o.selected([]int32{*p.Broker}) {
			if n.Running() && strings.Contains(n.lastWords(), "from another generation") && o.may(1, "restart node %d, which was left behind", n.ID) {
				o.halt([]*node{n}, (*node).stop)
				return true
			}
		}
	}
	return false
}

// resolveConflict keeps or discards the metadata of a node that knows more than the quorum.
func (o *operator) resolveConflict(s status) bool {
	for _, p := range s.Findings {
		if p.Kind != "metadata-conflict" && p.Kind != "metadata-replaced" || p.Broker == nil {
			continue
		}
		for _, n := range o.selected([]int32{*p.Broker}) {
			if p.Kind == "metadata-conflict" && !o.plan.Discard && o.may(1, "keep the newer metadata") {
				named := o.filter(func(n *node) bool { return strings.Contains(p.Fixes[0].String(), "recover --data-dir "+n.dir+"/") })
				o.recoverCluster(step{}, append(named, n)[0])
				return true
			}
			if o.may(2, "discard the metadata of node %d", n.ID) {
				o.discardMetadata(n)
				return true
			}
		}
	}
	return false
}

// discardMetadata excuses the differences that the command lists before it is confirmed.
func (o *operator) discardMetadata(n *node) {
	arguments := []string{"cluster", "metadata", "discard", "--data-dir", n.dataDirs(), "--json"}
	stated := string(o.query(remedyTimeout, arguments...).output)
	named := func(_ mark, e entry) bool {
		return e.partition == metadataLog && regexp.MustCompile(`\b`+e.key+`\b`).MatchString(stated)
	}
	o.ledger.excuse(named)
	o.excuseOrphans(named)
	for _, internal := range []partition{offsetsLog, transactionLog} {
		if strings.Contains(stated, strconv.Quote(internal.topic)) {
			o.ledger.stated(internal, 0, math.MaxInt64)
		}
	}
	o.command(remedyTimeout, append(arguments, "--yes")...)
}

// replaceDisks declares wiped disks as replaced, once status reports them offline.
func (o *operator) replaceDisks(s status) bool {
	for _, b := range s.Brokers {
		offline := slices.ContainsFunc(b.Disks, func(d struct{ Path, State string }) bool { return d.State == "offline" })
		for _, n := range o.selected([]int32{b.ID}) {
			empty := slices.ContainsFunc(n.paths(""), func(path string) bool { return len(glob(path, "*")) == 0 })
			if offline && empty && o.may(2, "replace the empty disks of node %d and restart it", n.ID) {
				n.stop()
				o.replaceEmptyDisks(n)
				return true
			}
		}
	}
	return false
}

// replaceEmptyDisks includes a disk that the node's error names, where a rejected startup may have left files.
func (o *operator) replaceEmptyDisks(n *node) {
	for _, path := range n.paths("") {
		if len(glob(path, "*")) == 0 || strings.Contains(n.lastWords(), "run ringlog disk replace "+path+",") {
			o.command(remedyTimeout, "disk", "replace", path)
		}
	}
}

// adoptLogs serves unlisted logs again. It drops them if the user deleted their topic after its last write, or if
// adoption has failed and nothing in them is still owed.
func (o *operator) adoptLogs(s status) bool {
	var list struct {
		Logs []struct {
			Topic, ID string
			Bytes     int64
		}
		Missing []int32 `json:"missing_brokers"`
	}
	if s.reports("logs-unlisted") && !s.reports("no-controller") {
		o.query(remedyTimeout, "cluster", "logs", "list", "--json").decode(&list)
	}
	circumstance := "" // both commands fail while a broker or a disk is offline, which must not use up their attempts
	if s.reports("disk-offline") || len(list.Missing) > 0 {
		circumstance = ", although a broker or a disk is offline"
	}
	var unfinished []string
	counts := map[string]int{} // an adoption takes one log of each partition, so one that succeeds must not use up the attempts either
	for _, log := range list.Logs {
		counts[cmp.Or(log.Topic, log.ID)]++
		if log.Topic == "" && log.Bytes == 0 {
			unfinished = append(unfinished, log.ID)
		}
	}
	if len(unfinished) > 0 && o.may(2, "drop %d logs without a name or a record%s", len(unfinished), circumstance) { // that excuses nothing
		o.command(remedyTimeout, slices.Concat([]string{"cluster", "logs", "drop", "--yes"}, unfinished)...)
		return true
	}
	for _, log := range list.Logs {
		log.Topic = cmp.Or(log.Topic, log.ID)
		deleted := false
		for _, e := range o.ledger.entries {
			deleted = e.partition == metadataLog && e.deletes && e.key == log.Topic || deleted && !(e.topic == log.Topic && e.acknowledged)
		}
		owed := slices.ContainsFunc(o.ledger.entries, func(e entry) bool { return e.topic == log.Topic && e.acknowledged && !e.excused })
		if !deleted && o.may(adoptionsMax, "adopt the %d logs of %s%s", counts[log.Topic], log.Topic, circumstance) {
			o.adopt(log.Topic)
			return true
		}
		if (deleted || !owed) && o.may(2, "drop the %d logs of %s%s", counts[log.Topic], log.Topic, circumstance) {
			o.command(remedyTimeout, "cluster", "logs", "drop", log.Topic, "--yes")
			return true
		}
	}
	return false
}

// adoptionsMax bounds the attempts that leave as many logs as before.
const adoptionsMax = 4

// adopt chooses another name if the former one is taken or the user has deleted its topic.
func (o *operator) adopt(topic string) {
	arguments := []string{"cluster", "logs", "adopt", topic}
	deleted := slices.ContainsFunc(o.ledger.entries, func(e entry) bool { return e.partition == metadataLog && e.deletes && e.key == topic })
	if _, taken := o.view().topicIDs[topic]; taken || deleted || !strings.HasPrefix(topic, "topic") {
		o.adopted = append(o.adopted, fmt.Sprint("adopted", len(o.adopted)+1))
		arguments = append(arguments, "--as", o.adopted[len(o.adopted)-1])
		if parsed, err := hex.DecodeString(topic); err == nil && len(parsed) > 0 {
			o.nameless = append(o.nameless, o.adopted[len(o.adopted)-1])
		}
	}
	output := o.command(remedyTimeout, arguments...).errors
	if bytes.Contains(output, []byte("user ringlog-kept-logs")) {
		o.command(remedyTimeout, "acl", "delete", "--deny-principal", "ringlog-kept-logs", "--operation", "alter", "--cluster")
		output = o.command(remedyTimeout, arguments...).errors
	}
	if name := arguments[len(arguments)-1]; bytes.Contains(output, []byte("add an ACL for it first")) {
		o.command(remedyTimeout, "acl", "create", "--allow-principal", "owner", "--operation", "read", "--topic", name)
		output = o.command(remedyTimeout, arguments...).errors
	}
	if cancel := printedCommand.FindSubmatch(output); cancel != nil && bytes.Contains(output, []byte("is cordoned")) {
		o.command(remedyTimeout, strings.Fields(string(cancel[1]))...)
	}
	refusal := outdatedCopy.FindSubmatch(output)
	if refusal != nil && o.command(remedyTimeout, "disk", "accept", string(refusal[2])).ok {
		o.halt(o.filter(func(n *node) bool { return fmt.Sprint(n.ID) == string(refusal[1]) }), (*node).stop)
	}
}

var outdatedCopy = regexp.MustCompile("another disk of broker (\\d+).*`ringlog disk accept ([^`]+)`")

var logPath = regexp.MustCompile(`/\S+/logs/[0-9a-f]{32}`)

// removeDuplicate takes away the copy that status names of a log that is on several disks. The remedy states that the copy
// may have records that the other lacks.
func (o *operator) removeDuplicate(s status) (removed bool) {
	for _, p := range s.Findings {
		path := logPath.FindString(p.Remedy)
		if p.Kind != "logs-withheld" || !strings.HasPrefix(path, o.dir+"/") || !o.may(1, "remove %s", path) {
			continue
		}
		nodes := o.selected([]int32{*p.Broker})
		o.halt(nodes, (*node).stop)
		removed = o.destroy(nodes, func(*node) error { return os.RemoveAll(path) }) == nil
	}
	return removed
}

var printedCommand = regexp.MustCompile("`ringlog ([^`]+)`")

// numberAfter returns the value of a flag, or -1.
func numberAfter(arguments []string, names ...string) int64 {
	for i, argument := range arguments[:len(arguments)-1] {
		if number, err := strconv.ParseInt(arguments[i+1], 10, 64); err == nil && slices.Contains(names, argument) {
			return number
		}
	}
	return -1
}

// electUnlisted stands in for the remedy of releases whose status prints none. All disks are present by now, so only the
// offsets that status has listed are excused.
func (o *operator) electUnlisted(s status) bool {
	var topics []string
	for _, p := range slices.Concat(s.Offline, slices.DeleteFunc(slices.Clone(s.UnderReplicated), func(p statusPartition) bool { return len(p.Disputes) == 0 })) {
		topics = append(topics, p.Topic)
	}
	slices.Sort(topics)
	if s.Findings != nil || len(topics) == 0 || !o.may(2, "elect %v", topics) {
		return false
	}
	o.runLossy(s, append([]string{"cluster", "elect", "--unclean"}, slices.Compact(topics)...))
	return true
}

// lastResort follows the runbooks for nodes that do not start: recover a lost quorum, or empty a node's disks.
func (o *operator) lastResort(s status) (bool, error) {
	if !o.plan.Deployment.clustered() {
		return false, nil
	}
	foreign := o.filter(func(n *node) bool {
		words := n.lastWords()
		return !n.Running() && strings.Contains(words, "this node has cluster id") && strings.Contains(words, "move the directory aside")
	})
	if len(foreign) == 0 { // nodes that see each other wait instead of exiting
		foreign = o.filter(func(n *node) bool {
			return n.isBroker() && n.Running() && strings.Contains(string(n.log()[n.logStart:]), "#a-cluster-that-was-founded-again")
		})
		foreign = foreign[:min(len(foreign), 1)]
	}
	if len(s.Brokers) == 0 && len(foreign) > 0 && o.may(1, "give up one of two clusters that no status reports") { // no broker can give advice
		id := foreign[0].clusterID()
		return true, o.keepOneCluster(o.filter(func(n *node) bool { return slices.Contains(foreign, n) || id != "" && n.clusterID() == id }))
	}
	noQuorum := len(s.Brokers) == 0 || slices.Contains(s.Problems, "no controller")
	if noQuorum && o.may(1, "recover the cluster, with %d nodes emptied", o.emptied) {
		o.recoverCluster(step{}, nil)
		o.forgetRestarts()
		return true, nil
	}
	for _, n := range o.filter(func(n *node) bool { return !n.Running() }) {
		if !noQuorum && o.may(1, "empty the disks of node %d", n.ID) {
			o.emptied++
			o.forgetRestarts()
			return true, o.emptyNode(n)
		}
	}
	return false, nil
}

// emptyNode excuses no loss: a node with the last copy of a record needs a better remedy.
func (o *operator) emptyNode(n *node) (err error) {
	o.ledger.faulty[n.ID], o.ledger.damaged[n.ID] = true, true
	for _, path := range n.paths("") {
		err = errors.Join(err, emptyDir(path))
	}
	return err
}

// forgetRestarts gives every node new attempts to start.
func (o *operator) forgetRestarts() {
	for remedy := range o.tried {
		if strings.HasPrefix(remedy, "start node") {
			delete(o.tried, remedy)
		}
	}
}
