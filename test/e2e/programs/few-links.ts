// Runs a daemon as `gridnode start` does, for a federation in which no site links to all others.
// The last argument is the data directory. On-demand links close soon, but not before two ledgers
// that were idle for 30 s are reconciled. Otherwise the same links would reopen repeatedly.

import { start } from '../../../node/start.ts'

const node = await start({
  directory: process.argv.at(-1)!,
  links: { toAll: 1, idleMs: 45_000 },
  onFatal: () => process.exit(1),
})
process.once('SIGTERM', () => void node.stop().then(() => process.exit(0)))
