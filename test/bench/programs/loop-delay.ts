// Preloaded into a daemon. It writes the 99th percentile of the event loop delay since the previous
// line, in milliseconds, to the file named by GRIDNODE_BENCH_DELAYS.

import { appendFileSync } from 'node:fs'
import { monitorEventLoopDelay } from 'node:perf_hooks'

const resolution = 10
const delays = monitorEventLoopDelay({ resolution })
delays.enable()
setInterval(() => {
  const late = Math.max(0, delays.percentile(99) / 1e6 - resolution)
  appendFileSync(process.env['GRIDNODE_BENCH_DELAYS']!, `${late.toFixed(1)}\n`)
  delays.reset()
}, 1_000).unref()
