// Starts a campus and keeps it until this process receives SIGINT or SIGTERM, for manual trials.
//
//   node test/campus/by-hand.ts DIR [PLAN]
//
// DIR gets a command for each account, such as DIR/ada@slurm. PLAN is a CampusPlan as JSON.
// SIGUSR2 restarts all daemons.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { shellWord } from '../../protocol/base/shell-word.ts'
import type { Context } from '../harness.ts'
import { openCampus, type Campus, type CampusPlan } from './campus.ts'

const [directory, plan = '{}'] = process.argv.slice(2)
if (directory === undefined) throw new Error('usage: by-hand.ts DIR [PLAN]')

const cleanups: (() => unknown)[] = []
const stop = new AbortController()
const stopped = new Promise((resolve) => stop.signal.addEventListener('abort', resolve))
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
  const campus = await openCampus(ctx, { inPlace: true, ...(JSON.parse(plan) as CampusPlan) })
  await writeCommands(campus, directory)
  process.on('SIGUSR2', () => {
    Promise.all(campus.sites.map((site) => site.restart())).then(
      () => process.stdout.write('restarted\n'),
      (error: unknown) => process.stderr.write(`cannot restart: ${String(error)}\n`),
    )
  })
  process.stdout.write(`ready: try ${directory}/ada@SITE [COMMAND]; stop: kill ${process.pid}\n`)
  await stopped
} finally {
  for (const cleanup of cleanups.toReversed()) await cleanup()
}

async function writeCommands({ sites }: Campus, into: string): Promise<void> {
  mkdirSync(into, { recursive: true })
  for (const site of sites) {
    const accounts = ['ada', 'bob', 'gridnode', 'root'].flatMap((name) => [
      [`${name}@${site.id}`, site.user(name)] as const,
      ...(site.id === 'firewalled' ? [[`${name}@login`, site.onLoginNode(name)] as const] : []),
    ])
    for (const [command, account] of accounts) {
      const path = join(into, command)
      const prefix = account.prefix.map(shellWord).join(' ')
      const script = `#!/bin/sh\nexec ${prefix} TERM="$TERM" bash -l \${1+-c "$*"}\n`
      writeFileSync(path, script, { mode: 0o700 })
      cleanups.push(() => rmSync(path, { force: true }))
    }
    await site.user('ada').run('gridnode compat ~/grid-bin')
  }
}
