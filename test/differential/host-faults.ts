// Provides what disturbs a case of generate-host.ts: a full disk at the host, and a local writer.

import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { join } from 'node:path'

const localLine = 'local,1\n'

/** Leaves this much space in the hosts' file system. Returns the function that frees it again. */
export function fillDisk(scratch: string, freeBytes: number): () => void {
  const { bavail, bsize } = fs.statfsSync(scratch)
  const ballast = join(scratch, 'ballast')
  execFileSync('fallocate', ['--length', String(bavail * bsize - freeBytes), ballast])
  return () => fs.rmSync(ballast, { force: true })
}

/** Appends a line after each write of another program. Disposal removes the lines that are whole. */
export function shareTable(path: string): Disposable {
  let size = fs.statSync(path).size
  const watcher = fs.watch(path, () => {
    if (fs.statSync(path).size === size) return
    fs.appendFileSync(path, localLine)
    size = fs.statSync(path).size
  })
  return {
    [Symbol.dispose]() {
      watcher.close()
      const lines = fs.readFileSync(path, 'latin1').split(/(?<=\n)/)
      fs.writeFileSync(path, lines.filter((line) => line !== localLine).join(''), 'latin1')
    },
  }
}
