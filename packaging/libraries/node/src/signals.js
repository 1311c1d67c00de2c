// SIGTERM and SIGINT, for all workers of a process.

const SIGNALS = /** @type {const} */ (['SIGTERM', 'SIGINT']);
/** How long the code that follows work() has to close its servers. */
const EXIT_DELAY = 2000;

/** @type {Set<() => void>} */
const workers = new Set();
/**
 * A signal that would have ended the process if no worker had been listening.
 * @type {NodeJS.Signals | undefined}
 */
let intercepted;

/** Bun does not list its resources, so whatever keeps its process alive counts as a server. */
const mayBeListening = () => 'bun' in process.versions || process.getActiveResourcesInfo().includes('TCPServerWrap');

function unlisten() {
  for (const name of SIGNALS) process.off(name, notify);
}

/** @param {NodeJS.Signals} name */
function notify(name) {
  unlisten(); // a second signal ends the process
  if (process.listenerCount(name) === 0) intercepted = name;
  for (const shutDown of workers) shutDown();
}

/**
 * Calls shutDown on a signal. The worker must call the returned function when it has ended.
 * @param {() => void} shutDown
 */
export function onTermination(shutDown) {
  unlisten();
  for (const name of SIGNALS) process.prependListener(name, notify); // before the listeners that remove themselves
  workers.add(shutDown);
  return () => {
    workers.delete(shutDown);
    if (workers.size > 0) return;
    unlisten();
    const name = intercepted;
    intercepted = undefined;
    // A process that is still listening would never exit, so it receives the signal again. Any other may take its time to clean up.
    if (name) setTimeout(() => mayBeListening() && process.kill(process.pid, name), EXIT_DELAY).unref();
  };
}
