// The events of the stream, for the views that show them.

const keep = 500; // events remembered

export function feed() {
  const listeners = new Set();
  const self = {
    all: [], // newest first
    skipped: 0,
    // on calls fn(number of new events) until the function is called that it returns.
    on(fn) {
      listeners.add(fn);
      return () => listeners.delete(fn);
    },
    take(news) {
      const newest = self.all[0]?.seq ?? 0, first = news.events[0].seq;
      if (first <= newest) self.all = []; // another cluster's, or told again
      const skipped = self.all.length ? first - newest - 1 : 0; // what was before this page is not missing
      self.all = [...news.events.toReversed(), ...self.all].slice(0, keep);
      self.skipped += skipped;
      for (const fn of listeners) fn(news.events.length + skipped);
    },
  };
  return self;
}
