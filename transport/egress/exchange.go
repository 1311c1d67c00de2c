package egress

import (
	"encoding/binary"
	"net"
	"time"
)

// lengthBytes is the size of the length that precedes a DNS message on a stream.
const lengthBytes = 2

// exchange is a connection on which the resolver sends one query. It records the query and its response in a queryLog.
type exchange struct {
	net.Conn
	log    *queryLog
	stream bool

	query    *dnsMessage // nil until it is written
	received []byte      // from a stream; the resolver reads one message of at most 64 KiB
}

func (e *exchange) Write(b []byte) (int, error) {
	message := b
	if e.stream {
		message = b[min(len(b), lengthBytes):]
	}
	if query, ok := parseMessage(message); ok {
		e.query = &query
		e.log.addQuery(query.question)
	}
	return e.Conn.Write(b)
}

func (e *exchange) Read(b []byte) (int, error) {
	n, err := e.Conn.Read(b)
	message := b[:n]
	if e.stream {
		e.received = append(e.received, message...)
		if len(e.received) < lengthBytes || len(e.received) < lengthBytes+int(binary.BigEndian.Uint16(e.received)) {
			return n, err
		}
		message = e.received[lengthBytes:]
	}
	response, ok := parseMessage(message)
	matches := ok && e.query != nil && response.ID == e.query.ID && response.question == e.query.question
	if matches && response.conclusive && (e.stream || !response.Truncated) { // The resolver repeats a truncated one over TCP.
		e.log.addAnswer(response.question, response.hasAddresses)
	}
	return n, err
}

// packetExchange is an exchange that implements net.PacketConn.
type packetExchange struct {
	*exchange
	packets net.PacketConn
}

func (p packetExchange) ReadFrom(b []byte) (int, net.Addr, error)   { return p.packets.ReadFrom(b) }
func (p packetExchange) WriteTo(b []byte, to net.Addr) (int, error) { return p.packets.WriteTo(b, to) }

// failedConn stands for a connection that could not be opened. The resolver uses only these methods before its write fails.
type failedConn struct {
	net.Conn
	err error
}

func (c failedConn) Write([]byte) (int, error) { return 0, c.err }
func (failedConn) SetDeadline(time.Time) error { return nil }
func (failedConn) Close() error                { return nil }
