// Provides a test's context to a benchmark: temporary directories and cleanup.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Context } from '../harness.ts'

export function benchContext(): Context & { end(): Promise<void> } {
  const closers: (() => unknown)[] = []
  return {
    tmp() {
      const directory = mkdtempSync(join(tmpdir(), 'gridnode-bench-'))
      closers.unshift(() => rmSync(directory, { recursive: true, force: true }))
      return directory
    },
    after: (close) => void closers.push(close),
    skip: (reason) => {
      throw new Error(reason)
    },
    signal: new AbortController().signal,
    async end() {
      for (const close of closers.splice(0).reverse()) await close()
    },
  }
}
