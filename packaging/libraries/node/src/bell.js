/** A condition variable. Its waiters must check their condition again. */
export class Bell {
  /** @type {((value?: unknown) => void)[]} */
  #waiters = [];

  /** @param {number} [timeout] */
  wait(timeout) {
    return new Promise((resolve) => {
      const timer = timeout === undefined ? undefined : setTimeout(() => this.ring(), Math.max(1, timeout));
      // Unlike push, concat reserves no spare capacity in each idle job.
      this.#waiters = this.#waiters.concat(timer ? () => resolve(clearTimeout(timer)) : resolve);
    });
  }

  ring() {
    for (const wake of this.#waiters.splice(0)) wake();
  }
}
