// Runs the test files, and ends with the line `N passed, N failed`, plus `, N skipped` if any.
// Plain `npm test` takes a few minutes: it omits the tests of the full suite, and reports that.
// --all or CI=true runs the full suite. With CI=true, a skipped test is a failure.
//
//   node test/run.ts [WORDS...]   run the files whose path contains one of WORDS
//   --all                         run the full suite
//   --outside                     run test/outside/*.ts instead
//   --root FOLDER                 look for test/ in FOLDER

import { chmodSync, existsSync, mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import type { FileResult } from './harness.ts'
import { buildProgram } from './runner/build-program.ts'
import { fillCompileCache } from './runner/compile-cache.ts'
import { watchIdleCores } from './runner/idle-cores.ts'
import { planOf, suitePattern, type Batch } from './runner/plan.ts'
import { describeRunning, endAll, runBatch, type Report } from './runner/process.ts'
import { summaryOf } from './runner/summary.ts'

/**
 * Tests of real processes mostly wait, so this many files run per core at all times, and more while
 * cores are idle.
 */
const lanesEachCore = 2
const lanesMax = 16
const causeLinesMax = 30
const idleLanesEachCore = 2
const idleWanted = 0.25
/** A file of test/outside runs whole clusters or virtual machines, which need gigabytes of memory. */
const [outsideLanes, outsideIdleLanes] = [2, 1] as const
/** Below the kernel's ephemeral port range. */
const [firstPort, portsEachLane, blocks] = [10_000, 200, 100] as const

/** After this long without a line of output, the runner reports what is still running. */
const silenceSeconds = Number(process.env['GRIDNODE_TEST_SILENCE_SECONDS'] ?? 60)

const inCi = /^(1|true)$/i.test(process.env['CI'] ?? '')
const { values, positionals: words } = parseArgs({
  options: {
    root: { type: 'string' },
    all: { type: 'boolean', default: false },
    outside: { type: 'boolean', default: false },
  },
  allowPositionals: true,
})
const root = values.root ?? join(import.meta.dirname, '..')
const isQuick = !inCi && !values.all && !values.outside && words.length === 0

// Tests that change user must be able to reach their directories.
process.umask(0o022)
const scratch = realpathSync(mkdtempSync(join(tmpdir(), 'gridnode-')))
// Daemons under test that check their paths need permission to traverse this directory.
chmodSync(scratch, 0o711)
const reports: Report[] = []
let started = 0

process.on('exit', () => {
  try {
    rmSync(scratch, { recursive: true, force: true, maxRetries: 5 })
  } catch (error) {
    process.stderr.write(`${scratch} is left: ${String(error)}\n`)
  }
})
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
  process.once(signal, () => {
    process.stdout.write(`\nstopped by ${signal}\n`)
    endAll()
    finish([`the run was stopped by ${signal}`])
    process.exit(1)
  })
}

const pattern = values.outside ? 'test/outside/*.ts' : suitePattern
const plan = planOf(root, words, isQuick, pattern)
const queue = [...plan.batches]
const showAll = queue.length === 1
const compileCache =
  process.env['NODE_COMPILE_CACHE'] ?? join(import.meta.dirname, '../node_modules/.cache/gridnode')
if (words.length === 0 && !values.outside && !existsSync(compileCache)) {
  const paths = queue.flatMap((batch) => batch.paths.map((path) => join(root, path)))
  fillCompileCache(paths, compileCache)
}
const shared: Readonly<Record<string, string>> = {
  // Saves a quarter of a second of CPU time for each process.
  NODE_COMPILE_CACHE: compileCache,
  ...(process.stdout.isTTY ? { FORCE_COLOR: '1' } : {}),
  ...(isQuick ? { GRIDNODE_TEST_QUICK: '1' } : {}),
  ...(await buildProgram(root, join(root, '.cache', `program-${process.pid}`))),
}
const lanes = values.outside
  ? outsideLanes
  : Math.min(lanesMax, availableParallelism() * lanesEachCore)
const idleLanes = values.outside
  ? outsideIdleLanes
  : Math.min(lanesMax, availableParallelism() * idleLanesEachCore)
const idleCores = watchIdleCores()
const silence = setInterval(() => {
  for (const line of describeRunning()) process.stdout.write(`still running: ${line}\n`)
}, silenceSeconds * 1_000)
await Promise.all(Array.from({ length: lanes + idleLanes }, (_, lane) => drain(lane)))
idleCores.stop()
clearInterval(silence)
finish(
  plan.batches.length + plan.leftOut.length === 0
    ? [`no test file matches ${words.join(' ') || pattern}`]
    : [],
)

async function drain(lane: number): Promise<void> {
  // Two runs on one machine start at different blocks.
  const port = firstPort + ((process.pid * 7 + lane) % blocks) * portsEachLane
  const env = { ...shared, GRIDNODE_TEST_PORTS: `${port}-${port + portsEachLane - 1}` }
  for (;;) {
    if (lane >= lanes) await untilCoresAreIdle()
    const batch = queue.shift()
    if (!batch) break
    const folder = join(scratch, String((started += 1)))
    const report = await runBatch(batch, { root, folder, env })
    if (inCi) refuseSkipped(report.result)
    reports.push(report)
    tell(batch, report)
    silence.refresh()
  }
}

/**
 * Also returns when no file is left to start. Only one lane at a time may proceed on this
 * condition.
 */
async function untilCoresAreIdle(): Promise<void> {
  while (queue.length > 0 && !((idleCores.now() ?? 0) >= idleWanted)) {
    await new Promise((resolve) => setTimeout(resolve, 250))
  }
  idleCores.reset()
}

function refuseSkipped(result: FileResult): void {
  for (const { name, reason } of result.skipped) {
    result.failures.push(`skipped, which CI does not allow: ${name}: ${reason}`)
  }
  result.skipped = []
}

function tell({ name }: Batch, { result, output, seconds, cpuSeconds }: Report): void {
  const { passed, failures, skipped } = result
  if (showAll && failures.length === 0) process.stdout.write(`${output}\n`)
  const counts = [
    `${passed} passed`,
    ...(failures.length > 0 ? [`${failures.length} failed`] : []),
    ...(skipped.length > 0 ? [`${skipped.length} skipped`] : []),
  ].join(', ')
  const times = `${seconds.toFixed(1)} s, CPU ${cpuSeconds.toFixed(1)} s`
  process.stdout.write(`${failures.length > 0 ? 'FAIL' : 'ok  '} ${name}  ${counts}  ${times}\n`)
  for (const failure of failures) {
    const cause = result.causes[failure]?.split('\n', causeLinesMax) ?? []
    process.stdout.write(`       ${[failure, ...cause].join('\n         ')}\n`)
  }
}

/**
 * Prints the failures with their files' output, the tests that were not run and why, a short
 * summary of the causes, and finally the totals.
 */
function finish(broken: readonly string[]): void {
  const failed = reports.filter((report) => report.result.failures.length > 0)
  for (const { name, result, output } of failed) {
    process.stdout.write(`\n${'='.repeat(80)}\n${name}\n${output}\n\n`)
    for (const failure of result.failures) process.stdout.write(`  failed: ${failure}\n`)
  }
  for (const what of broken) process.stdout.write(`\nfailed: ${what}\n`)
  const sum = (count: (result: FileResult) => number): number =>
    reports.reduce((total, report) => total + count(report.result), 0)
  process.stdout.write('\n')
  const skipped = Map.groupBy(
    reports.flatMap((report) => report.result.skipped),
    ({ reason }) => reason,
  )
  for (const [reason, tests] of skipped) {
    const which = tests.length === 1 ? tests[0]!.name : `${tests.length} tests`
    process.stdout.write(`skipped: ${which}: ${reason}\n`)
  }
  const leftOut = sum((result) => result.leftOut)
  if (leftOut + plan.leftOut.length > 0) {
    process.stdout.write(
      `left out: ${plan.leftOut.length} files and ${leftOut} tests (real ` +
        'schedulers, long walks, every crash point). All of them: npm run test:all\n',
    )
  }
  const summary = summaryOf(reports, broken)
  if (summary.length > 0) process.stdout.write(`\n${summary.join('\n')}\n`)
  const passedCount = sum((result) => result.passed)
  const failedCount = sum((result) => result.failures.length) + broken.length
  if (failedCount > 0 || passedCount === 0) process.exitCode = 1
  const skippedCount = sum((result) => result.skipped.length)
  const tail = skippedCount > 0 ? `, ${skippedCount} skipped` : ''
  process.stdout.write(`\n${passedCount} passed, ${failedCount} failed${tail}\n`)
}
