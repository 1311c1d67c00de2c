// Programs that use a library, and what their output says about their state. ../drivers/README.md describes the drivers' output.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';

export class Program {
  lines = [];
  stderr = '';

  constructor([program, ...args], env = {}) {
    this.child = spawn(program, args, { env: { ...process.env, ...env }, stdio: ['ignore', 'pipe', 'pipe'] });
    this.closed = once(this.child, 'close').then(([code, signal]) => (this.status = code ?? signal));
    this.child.stderr.on('data', (data) => (this.stderr += data));
    createInterface(this.child.stdout).on('line', (line) => this.read(line));
  }

  read(line) {
    this.lines.push(line);
  }

  signal(name) {
    this.child.kill(name);
  }

  kill() {
    this.signal('SIGKILL');
    return this.closed;
  }

  /** The resident memory and the CPU time so far. It needs Linux. */
  usage() {
    const read = (file) => readFileSync(`/proc/${this.child.pid}/${file}`, 'utf8');
    const [user, system] = read('stat').split(') ')[1].split(' ').slice(11, 13).map(Number);
    return { megabytes: Number(/VmRSS:\s*(\d+)/.exec(read('status'))[1]) / 1024, seconds: (user + system) / 100 };
  }
}

export class Driver extends Program {
  events = [];
  /** What the driver did that is never correct, however its state ends. */
  violations = [];
  /** The channels with a job, in the watcher's set, or in the receiver's handler. Each maps to the event that added it. */
  channels = new Map();

  constructor(library, mode, config) {
    super([...library.driver, mode, JSON.stringify(config)]);
    this.library = library;
    this.config = config;
  }

  read(line) {
    const event = JSON.parse(line);
    this.events.push(event);
    const kind = event.event === 'change' ? event.type : event.event;
    if (['start', 'occupied', 'begin'].includes(kind)) {
      if (this.channels.has(event.channel)) this.violations.push(`${line} overlaps with ${JSON.stringify(this.channels.get(event.channel))}`);
      this.channels.set(event.channel, event);
    } else if (['end', 'vacated', 'handled', 'refused'].includes(kind) && !this.channels.delete(event.channel)) {
      this.violations.push(`${line} ends nothing`);
    }
  }

  all(name) {
    return this.events.filter(({ event }) => event === name);
  }
}
