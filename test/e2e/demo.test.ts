// Runs the demo as `npm start` does, and checks its output and its cleanup after an interrupt, a
// kill, a daemon crash and `--keep`. Each run has its own TMPDIR, which identifies its processes.

import { spawn, type ChildProcess } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { endProcess, program } from './site.ts'

const t = suite('gridnode demo')

interface Demo {
  readonly child: ChildProcess
  readonly temporary: string
  output(): string
  readonly ended: Promise<number | string>
}

/** @param path a directory to prepend to the PATH of the demo and its tasks */
function startDemo(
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

function createTemporary(ctx: Context): string {
  const temporary = join(ctx.tmp(), 'tmp')
  mkdirSync(temporary)
  return temporary
}

/** Returns a directory with a `sleep` that never exits, so that the demo job cannot finish. */
function blockingSleep(ctx: Context): string {
  const path = ctx.tmp()
  const script = '#!/bin/sh\nwhile :; do /bin/sleep 0.2; done\n'
  writeFileSync(join(path, 'sleep'), script, { mode: 0o755 })
  return path
}

async function waitForOutput(demo: Demo, pattern: RegExp): Promise<void> {
  await eventually(() => pattern.test(demo.output()) || demo.child.exitCode !== null, {
    what: `output that matches ${pattern}`,
  })
  assert.match(demo.output(), pattern)
}

/** Returns the processes that were started with this temporary directory. */
function processesOf(temporary: string): number[] {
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

function assertCleanedUp(temporary: string): void {
  assert.equal(processesOf(temporary), [], 'no process is left')
  assert.equal(readdirSync(temporary), [], 'no directory is left')
}

/** Returns the demo's directory. */
function directoryOf({ temporary }: Demo): string {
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
function assertSummary(demo: Demo): void {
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

function assertLinesAtMost(demo: Demo, limit: number): void {
  const lines = demo.output().trimEnd().split('\n').length
  assert.ok(lines <= limit, `${lines} lines, expected at most ${limit}:\n${demo.output()}`)
}

t('prints a summary of about 40 lines and cleans up', async (ctx) => {
  const demo = startDemo(ctx, createTemporary(ctx))
  assert.equal(await demo.ended, 0, demo.output())
  assertCleanedUp(demo.temporary)
  assertSummary(demo)
  assertLinesAtMost(demo, 42)
  for (const site of ['alder', 'birch', 'cedar']) {
    assert.match(demo.output(), new RegExp(`^ {2}${site}: \\d cores, `, 'm'), 'its offer')
    assert.match(demo.output(), new RegExp(`^ {2}${site} bids \\d slots`, 'm'), 'its bid')
  }
})

t('shows every command and its output with --verbose', async (ctx) => {
  const demo = startDemo(ctx, createTemporary(ctx), ['--verbose'])
  assert.equal(await demo.ended, 0, demo.output())
  assertCleanedUp(demo.temporary)
  assertSummary(demo)
  const text = demo.output()
  const commands = [
    'init',
    'start',
    'admin invite',
    'sites',
    'quote',
    'submit',
    'why',
    'fetch',
    'billing ledger',
    'audit verify',
  ]
  for (const command of commands) assert.match(text, new RegExp(`^\\$ gridnode ${command}\\b`, 'm'))
  for (const site of ['alder', 'birch', 'cedar']) {
    assert.match(text, new RegExp(`^${site}\\*? +\\d+ +\\d+ +\\d GiB`, 'm'), 'its offer')
    assert.match(text, new RegExp(`^ +\\d +${site} +\\d+ `, 'm'), 'its bid')
  }
  for (let task = 0; task < 10; task++) {
    assert.match(text, new RegExp(`^task ${task} +\\w+ +\\| texts/${task}-.* most frequent`, 'm'))
  }
  assert.match(text, /^\* \d {2}alder \+ birch \+ cedar +now /m, 'the selected plan')
  assert.match(text, /^ {2}the +139 /m)
})

t('stops all processes on Ctrl-C, including running tasks', async (ctx) => {
  const demo = startDemo(ctx, createTemporary(ctx), ['--verbose'], blockingSleep(ctx))
  await waitForOutput(demo, /\| texts\/\d-\w+\.txt: paragraph 1/)
  assert.ok(processesOf(demo.temporary).length > 4, 'the daemons and tasks are running')
  demo.child.kill('SIGINT')
  assert.equal(await demo.ended, 130, demo.output())
  assertCleanedUp(demo.temporary)
  assert.match(demo.output(), /interrupted; stopping the sites\nThe sites have been stopped/)
})

t('reports the failed step and the logs when a daemon dies', async (ctx) => {
  const demo = startDemo(ctx, createTemporary(ctx), ['--verbose'], blockingSleep(ctx))
  await waitForOutput(demo, /\$ gridnode sites/)
  const birch = processesOf(demo.temporary).find((pid) =>
    readFileSync(`/proc/${pid}/cmdline`, 'utf8').endsWith('\0start\0--dir\0birch\0'),
  )
  process.kill(birch!, 'SIGKILL')
  assert.equal(await demo.ended, 1, demo.output())
  assertCleanedUp(demo.temporary)
  assert.match(demo.output(), /the demo failed in '\d\. [A-Z].*':\n {2}the daemon of birch exited/)
  assert.match(demo.output(), /of birch, which has exited \(signal SIGKILL\):\n(.+\n)*.*is up/)
})

t('can be cleaned up with --stop after it was killed', async (ctx) => {
  const demo = startDemo(ctx, createTemporary(ctx), ['--verbose'], blockingSleep(ctx))
  await waitForOutput(demo, /\| texts\/\d-\w+\.txt: paragraph 1/)
  const directory = directoryOf(demo)
  const early = startDemo(ctx, demo.temporary, ['--stop', directory])
  assert.equal(await early.ended, 1)
  assert.match(early.output(), /is still running; press Ctrl-C there/)
  const other = startDemo(ctx, demo.temporary, ['--stop', demo.temporary])
  assert.equal(await other.ended, 2)
  assert.match(other.output(), /is not a demo directory: its name does not start with/)
  demo.child.kill('SIGKILL')
  await demo.ended
  assert.ok(processesOf(demo.temporary).length >= 3, 'the daemons keep running')
  const next = startDemo(ctx, demo.temporary, [], blockingSleep(ctx))
  await waitForOutput(next, /an earlier demo was killed/)
  next.child.kill('SIGINT')
  assert.equal(await next.ended, 130)
  const stop = startDemo(ctx, demo.temporary, ['--stop', directory])
  assert.equal(await stop.ended, 0, stop.output())
  assertCleanedUp(demo.temporary)
})

t('keeps the sites and the web console running with --keep, until --stop', async (ctx) => {
  const demo = startDemo(ctx, createTemporary(ctx), ['--keep'])
  const directory = eventually(() => directoryOf(demo))
  assert.equal(await demo.ended, 0, demo.output())
  const command = new RegExp(`(npm start --|gridnode demo) --stop ${await directory}`)
  assert.match(demo.output(), command)
  assertLinesAtMost(demo, 48)
  const link = /^ {4}(http:\/\/127\.0\.0\.1:\d+\/#in=\S+)$/m.exec(demo.output())?.[1]
  assert.ok(link, demo.output())
  const page = await fetch(link)
  assert.equal(page.status, 200)
  assert.match(await page.text(), /<!doctype html>/i)
  const script = '. "$0/env" && gridnode status && gridnode sites peers --dir "$0/birch"'
  const shell = spawn('sh', ['-c', script, await directory], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  let output = ''
  shell.stdout.setEncoding('utf8').on('data', (text: string) => (output += text))
  const code = await new Promise((resolve) => shell.once('close', resolve))
  assert.equal(code, 0)
  assert.match(output, /wordcount +done +10\/10/)
  assert.match(output, /^cedar +up /m)
  const stop = startDemo(ctx, demo.temporary, ['--stop', await directory])
  assert.equal(await stop.ended, 0, stop.output())
  assertCleanedUp(demo.temporary)
})
