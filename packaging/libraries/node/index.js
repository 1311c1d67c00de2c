export { answer } from './src/answer.js';
export { InnkeeperError } from './src/client.js';
export { fakeDelivery } from './src/delivery.js';
export { fakeJob } from './src/fake.js';
export { MemoryPositions } from './src/positions.js';
export { SignatureError, receive } from './src/receive.js';
export { watch } from './src/watch.js';
export { work } from './src/worker.js';
