// Runs the demo as `npm start` does. Each run has its own TMPDIR, which identifies its processes.

import { spawn, type ChildProcess } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, eventually, type Context } from '../harness.ts'
import { endProcess, program } from './site.ts'

interface Demo {
  readonly child: ChildProcess
  readonly temporary: string
  output(): string
  readonly ended: Promise<number | string>
}

/** @param path a directory to prepend to the PATH of the demo and its tasks */
export function startDemo(
  ctx: Context,
  temporary: string,
  args: readonly string[] = [],
  path = '/usr/bin',
): Demo {
  // In an ssh session the console link would need a forwarded port.
  const { SSH_CONNECTION: _, ...inherited } = process.env
  const env = { ...inherited, TMPDIR: temporary, PATH: `${path}:${process.env['PATH']}` }
  const child = spawn(program, ['demo', ...args], { env, stdio: ['ignore', 'pipe', 'pipe'] })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => (output += text))
  }
  const ended = new Promise<number | string>((resolve) => {
    child.once('close', (code, signal) => resolve(code ?? signal ?? ''))
  })
  ctx.after(async () => {
    // After a failed test, let the demo clean up, then kill any remaining processes.
    if (child.exitCode === null && child.signalCode === null) child.kill('SIGTERM')
    await ended
    for (const pid of processesOf(temporary)) endProcess(pid, 'SIGKILL')
  })
  return { child, temporary, output: () => output, ended }
}

export function createTemporary(ctx: Context): string {
  const temporary = join(ctx.tmp(), 'tmp')
  mkdirSync(temporary)
  return temporary
}

/** Returns a directory with a `sleep` that never exits, so that the demo job cannot finish. */
export function blockingSleep(ctx: Context): string {
  const path = ctx.tmp()
  const script = '#!/bin/sh\nwhile :; do /bin/sleep 0.2; done\n'
  writeFileSync(join(path, 'sleep'), script, { mode: 0o755 })
  return path
}

export async function waitForOutput(demo: Demo, pattern: RegExp): Promise<void> {
  await eventually(() => pattern.test(demo.output()) || demo.child.exitCode !== null, {
    what: `output that matches ${pattern}`,
  })
  assert.match(demo.output(), pattern)
}

/** Returns the processes that were started with this temporary directory. */
export function processesOf(temporary: string): number[] {
  return readdirSync('/proc')
    .filter((name) => /^[0-9]+$/.test(name))
    .map(Number)
    .filter((pid) => {
      try {
        const environment = readFileSync(`/proc/${pid}/environ`, 'latin1').split('\0')
        return environment.includes(`TMPDIR=${temporary}`)
      } catch {
        return false
      }
    })
}

export function assertCleanedUp(temporary: string): void {
  assert.equal(processesOf(temporary), [], 'no process is left')
  assert.equal(readdirSync(temporary), [], 'no directory is left')
}

/** Returns the demo's directory. */
export function directoryOf({ temporary }: Demo): string {
  return join(temporary, readdirSync(temporary)[0]!)
}

const sections = [
  'Three sites form a federation',
  'The sites bid for a job',
  'The winners run the tasks',
  'Sites refuse jobs that exceed their limits',
  'The sites settle the charges',
  'An auditor verifies the ledgers offline',
  'Next steps',
]

/** Checks the text that appears both with and without --verbose. */
export function assertSummary(demo: Demo): void {
  const text = demo.output()
  for (const [i, title] of sections.entries()) {
    assert.match(text, new RegExp(`^-- ${i + 1}\\. ${title} -+$`, 'm'))
  }
  assert.match(text, /^ok {2}10 of 10 tasks done/m)
  assert.match(text, /match a local count: 1068 words/)
  assert.match(text, /alder has too little memory, cedar too little spool space/)
  assert.match(text, /alder owes 0\.(1\d|20) cr, the cost of its jobs/)
  assert.match(text, /^Verified: 3 ledgers/m)
  assert.match(text, /identifies the forgery: entry \d+ of alder/)
  assert.match(text, /web console:\n {2}(npm start --|gridnode demo) --keep\n/)
  // Lines with a path are exempt: the test's temporary directory has an unusually long name.
  const wide = text
    .split('\n')
    .filter((line) => [...line].length > 80 && !line.includes(demo.temporary))
  assert.equal(wide, [], 'lines fit in 80 columns')
  assert.ok(!text.includes('\u001b'), 'piped output has no colors')
}

export function assertLinesAtMost(demo: Demo, limit: number): void {
  const lines = demo.output().trimEnd().split('\n').length
  assert.ok(lines <= limit, `${lines} lines, expected at most ${limit}:\n${demo.output()}`)
}
