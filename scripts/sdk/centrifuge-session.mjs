// One session of two centrifuge clients. It refers to nothing outside itself, so that a browser page can run it too.
export async function session({ transport, protobuf, addresses, tokens, channel, Centrifuge = globalThis.Centrifuge, dependencies }) {
  const encode = (value) => (protobuf ? new TextEncoder().encode(JSON.stringify(value)) : value);
  const decode = (data) => (protobuf ? JSON.parse(new TextDecoder().decode(data)) : data);
  // events collects what an emitter reports; its result waits for the first n.
  const events = (emitter, name) => {
    const seen = [];
    let check = () => {};
    emitter.on(name, (event) => {
      seen.push(event);
      check();
    });
    return (n) =>
      new Promise((resolve) => {
        check = () => seen.length >= n && resolve(seen.slice(0, n));
        check();
      });
  };
  const open = (i, token) => {
    const endpoint = `${transport === 'websocket' ? 'ws' : 'http'}://${addresses[i]}/connection/${transport}`;
    // Commands go to another node than the one that holds the connection.
    const emulationEndpoint = `http://${addresses[2]}/emulation`;
    const client = new Centrifuge([{ transport, endpoint }], { token, emulationEndpoint, timeout: 60_000, ...dependencies });
    client.connect();
    return client;
  };
  const text = (letter) => ({ text: 'привет '.repeat(20) + letter + ' 世界'.repeat(20) });

  const [ann, bob] = [open(0, tokens[0]), open(1, tokens[1])];
  try {
    const listening = ann.newSubscription(channel, { joinLeave: true, delta: 'fossil' });
    const [subscribed, publications, joins, leaves] = ['subscribed', 'publication', 'join', 'leave'].map((name) => events(listening, name));
    listening.subscribe();
    await joins(1);
    const talking = bob.newSubscription(channel);
    talking.subscribe();
    await joins(2);
    for (const letter of 'éè') await talking.publish(encode(text(letter)));
    await publications(2);
    const { clients } = await listening.presence();
    const { numUsers } = await talking.presenceStats();
    talking.unsubscribe();
    const [left] = await leaves(1);
    talking.subscribe();
    await joins(3);

    listening.unsubscribe();
    for (const letter of 'ab') await talking.publish(encode(text(letter)));
    listening.subscribe();
    const [, again] = await subscribed(2);
    await talking.publish(encode(text('c')));
    const received = await publications(5);
    const history = await talking.history({ limit: 2, reverse: true });
    await bob.rpc('ping', encode({}));
    return {
      received: received.map((p) => `${p.offset} ${p.info.user} ${decode(p.data).text.replace(/привет | 世界/g, '')}`),
      present: Object.values(clients).map((c) => `${c.user} ${decode(c.connInfo).seat}`).sort(),
      numUsers,
      left: left.info.user,
      recovered: again.recovered,
      history: history.publications.map((p) => Number(p.offset)),
      refusal: await bob.publish('log:other', encode(1)).catch((err) => err.code),
    };
  } finally {
    ann.disconnect();
    bob.disconnect();
  }
}
