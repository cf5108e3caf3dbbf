// Preloaded into a daemon. On SIGUSR2, it collects garbage and writes the size of the heap in bytes
// to a file named after the process, in the directory GRIDNODE_BENCH_HEAPS.

import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isMainThread } from 'node:worker_threads'

if (isMainThread) {
  process.on('SIGUSR2', () => {
    gc!()
    const path = join(process.env['GRIDNODE_BENCH_HEAPS']!, String(process.pid))
    writeFileSync(`${path}.new`, String(process.memoryUsage().heapUsed))
    renameSync(`${path}.new`, path)
  })
}
