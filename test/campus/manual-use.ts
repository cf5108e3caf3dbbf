// Lets a program other than a test open a campus, and gives the developer a command for each account.

import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { shellWord } from '../../protocol/base/shell-word.ts'
import type { Context } from '../harness.ts'
import type { Campus } from './campus.ts'
import type { Account } from './machine.ts'

/** Cleans up and exits when `work` has ended, or at SIGINT, SIGTERM or SIGHUP. */
export async function withContext(work: (ctx: Context) => Promise<unknown>): Promise<never> {
  const cleanups: (() => unknown)[] = []
  const stop = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => stop.abort())
  const ctx: Context = {
    tmp() {
      const path = mkdtempSync(join(tmpdir(), 'gridnode-campus-'))
      cleanups.push(() => rmSync(path, { recursive: true, force: true }))
      return path
    },
    after: (cleanup) => void cleanups.push(cleanup),
    skip(reason) {
      throw new Error(reason)
    },
    signal: stop.signal,
  }
  try {
    await Promise.race([work(ctx), once(stop.signal, 'abort')])
  } finally {
    for (const cleanup of cleanups.toReversed()) await cleanup()
  }
  process.exit()
}

/** Writes commands such as `ada@slurm`, which run their arguments or a login shell. */
export async function writeCommands(ctx: Context, { sites }: Campus, into: string): Promise<void> {
  for (const site of sites) {
    const accounts = ['ada', 'bob', 'gridnode', 'root'].flatMap((name) => [
      [`${name}@${site.id}`, site.user(name)] as const,
      ...(site.id === 'firewalled' ? [[`${name}@login`, site.onLoginNode(name)] as const] : []),
    ])
    for (const [command, account] of accounts) writeCommand(ctx, join(into, command), account)
    await site.user('ada').run('gridnode compat ~/grid-bin')
  }
}

export function writeCommand(ctx: Context, path: string, account: Account): void {
  const prefix = account.prefix.map(shellWord).join(' ')
  const script = `#!/bin/sh\nexec ${prefix} TERM="$TERM" bash -l \${1+-c "$*"}\n`
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, script, { mode: 0o700 })
  ctx.after(() => rmSync(path, { force: true }))
}
