// Reuses what the site's programs have reported, because the agent plans the tasks of an array, and
// each waiting job, again and again.

import type { Context } from '../../../base/command.ts'

const recent = new Map<string, { readonly epochMs: number; readonly result: Promise<unknown> }>()
const recentMsMax = 60_000
const recentMax = 256

export function cached<Result>(context: Context, name: string, read: () => Promise<Result>) {
  const [key, epochMs] = [`${context.directory} ${name}`, context.terminal.nowEpochMs()]
  for (const [old, entry] of recent) {
    if (recent.size >= recentMax || epochMs - entry.epochMs > recentMsMax) recent.delete(old)
  }
  return recent.getOrInsertComputed(key, () => ({ epochMs, result: read() }))
    .result as Promise<Result>
}
