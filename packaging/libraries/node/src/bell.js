/** A condition variable. Its waiters must check their condition again. */
export class Bell {
  /** @type {(() => void)[]} */
  #waiters = [];

  /** @param {number} [timeout] */
  wait(timeout) {
    return new Promise((resolve) => {
      const timer = timeout === undefined ? undefined : setTimeout(() => this.ring(), Math.max(1, timeout));
      this.#waiters.push(() => resolve(clearTimeout(timer)));
    });
  }

  ring() {
    for (const wake of this.#waiters.splice(0)) wake();
  }
}
