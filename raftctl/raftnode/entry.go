package raftnode

import (
	"encoding/binary"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"ringlog/meta"
)

// An entry of the log is an envelope and a command frame:
//
//	byte   bytes
//	0      1      envelope version, now 1
//	1      8      session, little-endian: random, one per process start
//	9      8      sequence: which proposal of that session
//	17     ...    frame of package meta
//
// A command that may change the membership is the context of a raft ConfChange, so that raft admits one at a time.
const (
	EnvelopeBytes   = 17
	envelopeVersion = 1
)

// Proposal is an encoded command with room for its envelope.
type Proposal struct {
	Data []byte
	// Term, if not 0, is the only term in which the command may enter the log.
	Term       uint64
	membership bool
}

// Encode prepares a command for one call of Node.Propose.
func Encode(command meta.Command) Proposal {
	p := Proposal{Data: meta.AppendCommand(make([]byte, EnvelopeBytes, 256), command)}
	switch command.(type) {
	case meta.JoinCluster, meta.ChangeMember:
		p.membership = true
	}
	return p
}

func (p Proposal) entry(session, sequence, term uint64) (*raftpb.Entry, error) {
	p.Data[0] = envelopeVersion
	binary.LittleEndian.PutUint64(p.Data[1:], session)
	binary.LittleEndian.PutUint64(p.Data[9:], sequence)
	if !p.membership {
		return &raftpb.Entry{Term: &term, Data: p.Data}, nil
	}
	data, err := proto.Marshal(&raftpb.ConfChange{Context: p.Data})
	return &raftpb.Entry{Term: &term, Type: raftpb.EntryType_EntryConfChange.Enum(), Data: data}, err
}

// Envelope is the content of an entry.
type Envelope struct {
	Session, Sequence uint64
	Command           meta.Command // nil for an empty entry
}

// Decode reads an entry. The error is meta.ErrCorrupt or meta.ErrNewerFormat.
func Decode(entry *raftpb.Entry) (Envelope, error) {
	data, index := entry.GetData(), entry.GetIndex()
	switch entry.GetType() {
	case raftpb.EntryType_EntryNormal:
	case raftpb.EntryType_EntryConfChange:
		var change raftpb.ConfChange
		if err := proto.Unmarshal(data, &change); err != nil {
			return Envelope{}, fmt.Errorf("%w: entry %d of the metadata log: %w", meta.ErrCorrupt, index, err)
		}
		data = change.GetContext()
	default:
		return Envelope{}, fmt.Errorf("%w: entry %d of the metadata log has type %s", meta.ErrNewerFormat, index, entry.GetType())
	}
	switch {
	case len(data) == 0:
		return Envelope{}, nil
	case data[0] > envelopeVersion:
		return Envelope{}, fmt.Errorf("%w: entry %d of the metadata log has envelope %d, this version reads up to %d", meta.ErrNewerFormat, index, data[0], envelopeVersion)
	case len(data) < EnvelopeBytes:
		return Envelope{}, fmt.Errorf("%w: entry %d of the metadata log is truncated", meta.ErrCorrupt, index)
	}
	command, err := meta.DecodeCommand(data[EnvelopeBytes:])
	if err != nil {
		return Envelope{}, fmt.Errorf("entry %d of the metadata log: %w", index, err)
	}
	return Envelope{binary.LittleEndian.Uint64(data[1:]), binary.LittleEndian.Uint64(data[9:]), command}, nil
}
