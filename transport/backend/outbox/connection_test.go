package outbox

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"innkeeper/transport/egress"
)

// answerWithoutRows is a server that accepts every client, and completes every query without a row.
func answerWithoutRows(conn net.Conn) {
	defer conn.Close()
	server := pgproto3.NewBackend(conn, conn)
	_, err := server.ReceiveStartupMessage()
	for server.Send(&pgproto3.AuthenticationOk{}); err == nil; server.Send(&pgproto3.CommandComplete{CommandTag: []byte("SHOW")}) {
		server.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
		if err = server.Flush(); err == nil {
			_, err = server.Receive()
		}
	}
}

func TestSessionCheckWithoutARowIsAnError(t *testing.T) {
	var servers sync.WaitGroup
	defer servers.Wait()
	life, end := context.WithCancel(t.Context())
	defer end()
	c := connector{life: life, dial: func(context.Context, string) (net.Conn, error) {
		near, far := net.Pipe()
		servers.Go(func() { answerWithoutRows(far) })
		return near, nil
	}}
	_, err := c.connect(life, "host=db.test sslmode=disable target_session_attrs=read-write", new(egress.Watch), nil)
	if err == nil || !strings.Contains(err.Error(), "target_session_attrs=any") {
		t.Errorf("got %v", err)
	}
}
