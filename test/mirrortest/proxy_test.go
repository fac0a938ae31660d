package mirrortest

import (
	"encoding/binary"
	"io"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/record"
)

// proxy returns a standalone source as seen through a listener that lets edit change its Metadata and Fetch responses.
func proxy(source *Site, edit func(kmsg.Response)) *Site {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	source.Check(err)
	source.Cleanup(func() { listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go relay(client, source.Brokers, edit)
		}
	}()
	return NewSite(source.T, source.binary, listener.Addr().String())
}

// shiftProducerIDs adds to the producer id of each fetched batch.
func shiftProducerIDs(response kmsg.Response, shift int64) {
	const producerIDAt = 43
	fetched, ok := response.(*kmsg.FetchResponse)
	if !ok {
		return
	}
	for _, topic := range fetched.Topics {
		for _, partition := range topic.Partitions {
			for batch, rest, err := record.Next(partition.RecordBatches); err == nil; batch, rest, err = record.Next(rest) {
				binary.BigEndian.PutUint64(batch[producerIDAt:], uint64(batch.ProducerID()+shift))
				batch.UpdateCRC()
			}
		}
	}
}

func relay(client net.Conn, address string, edit func(kmsg.Response)) {
	defer client.Close()
	broker, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer broker.Close()
	var response kmsg.Response
	note := func(request []byte) []byte {
		response = kmsg.ResponseForKey(int16(binary.BigEndian.Uint16(request)))
		response.SetVersion(int16(binary.BigEndian.Uint16(request[2:])))
		return request
	}
	rewrite := func(frame []byte) []byte {
		const flexibleHeader = 5
		if key := kmsg.Key(response.Key()); key != kmsg.Metadata && key != kmsg.Fetch || response.ReadFrom(frame[flexibleHeader:]) != nil {
			return frame
		}
		if metadata, ok := response.(*kmsg.MetadataResponse); ok {
			metadata.Brokers[0].Port = int32(client.LocalAddr().(*net.TCPAddr).Port)
		}
		edit(response)
		return response.AppendTo(slices.Clone(frame[:flexibleHeader]))
	}
	for forward(client, broker, note) && forward(broker, client, rewrite) {
	}
}

func forward(from, to net.Conn, change func([]byte) []byte) bool {
	var size uint32
	if binary.Read(from, binary.BigEndian, &size) != nil {
		return false
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(from, frame); err != nil {
		return false
	}
	frame = change(frame)
	_, err := to.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...))
	return err == nil
}
