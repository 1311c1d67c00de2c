// A server for Bun's built-in publish/subscribe that speaks as much of Centrifugo's JSON protocol as the benchmark's client needs.
// It has no authentication, history or durability.
const { Bun } = globalThis;

Bun.serve({
  hostname: '127.0.0.1',
  port: Number(Bun.argv[2]),
  fetch: (request, server) => (server.upgrade(request) ? undefined : new Response('{}')),
  websocket: {
    publishToSelf: true,
    message(socket, text) {
      const { id, subscribe, unsubscribe, publish } = JSON.parse(text);
      if (publish) {
        socket.publish(publish.channel, JSON.stringify({ push: { channel: publish.channel, pub: { data: publish.data } } }));
        socket.send(`{"id":${id},"publish":{}}`);
      } else if (subscribe) {
        socket.subscribe(subscribe.channel);
        socket.send(`{"id":${id},"subscribe":{}}`);
      } else if (unsubscribe) {
        socket.unsubscribe(unsubscribe.channel);
        socket.send(`{"id":${id},"unsubscribe":{}}`);
      } else {
        socket.send(`{"id":${id},"connect":{}}`);
      }
    },
  },
});
