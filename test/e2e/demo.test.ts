// Tests the demo's verbose output, and its cleanup after an interrupt, a kill, a daemon crash and
// `--keep`. test/smoke/demo.test.ts has the ordinary run.

import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { assert, eventually, suite } from '../harness.ts'
import {
  assertCleanedUp,
  assertLinesAtMost,
  assertSummary,
  blockingSleep,
  createTemporary,
  directoryOf,
  processesOf,
  startDemo,
  waitForOutput,
} from './demo.ts'

const t = suite('gridnode demo')

/** Several times the default bidding window. */
const stallMs = 8_000

function daemonOf(temporary: string, site: string): number {
  return processesOf(temporary).find((pid) =>
    readFileSync(`/proc/${pid}/cmdline`, 'utf8').endsWith(`\0start\0--dir\0${site}\0`),
  )!
}

t('shows every command and its output with --verbose, even if a daemon stalls', async (ctx) => {
  const demo = startDemo(ctx, createTemporary(ctx), ['--verbose'])
  await waitForOutput(demo, /\$ gridnode sites(?! federation)/)
  const cedar = daemonOf(demo.temporary, 'cedar')
  process.kill(cedar, 'SIGSTOP')
  await waitForOutput(demo, /\$ gridnode quote/)
    .then(() => sleep(stallMs))
    .finally(() => process.kill(cedar, 'SIGCONT'))
  assert.equal(await demo.ended, 0, demo.output())
  assertCleanedUp(demo.temporary)
  assertSummary(demo)
  const text = demo.output()
  const commands = [
    'init',
    'start',
    'admin invite',
    'sites federation approve',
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
  await waitForOutput(demo, /\$ gridnode sites(?! federation)/)
  process.kill(daemonOf(demo.temporary, 'birch'), 'SIGKILL')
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
