// Runs the test files, and ends with the line `N passed, N failed`, plus `, N skipped` if any.
// Without arguments, it runs the quick tier. With CI=true, a skipped test is a failure.
//
//   node test/run.ts [WORDS...]   run the files whose path contains one of WORDS, at full size
//   --gate, --all, --release      run the gate, the full suite, or that with every released version
//   --outside                     run test/outside/*.ts instead
//   --failed                      run the files whose last run in this checkout failed
//   --sampled                     run the files at the size of the gate
//   --record                      update runner/costs.json as each file finishes
//   --list, --packages            only print the selected files, or the packages that they need
//   --jobs N, --once              run N processes at a time; do not repeat failed files
//   --root FOLDER                 look for test/ in FOLDER

import { chmodSync, existsSync, mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import type { FileResult } from './harness.ts'
import { buildProgram } from './runner/build-program.ts'
import { fillCompileCache } from './runner/compile-cache.ts'
import { recordCosts } from './runner/costs.ts'
import { watchIdleCores } from './runner/idle-cores.ts'
import { measurementsOf, updateFailed } from './runner/outcomes.ts'
import { planOf, type Batch } from './runner/plan.ts'
import { describeRunning, endAll, runBatch, type Report } from './runner/process.ts'
import { firstWaits, isRepeatable, repeatsMax } from './runner/repeat.ts'
import { describeSelection, optionsOf, select } from './runner/selection.ts'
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
const options = optionsOf(process.argv.slice(2))
const { root, words } = options
const selection = select(options)
if (options.list || options.packages) {
  await new Promise((resolve) =>
    process.stdout.write(describeSelection(selection, options), resolve),
  )
  process.exit()
}
const stages = selection.stages.map(planOf)
const batches = stages.flat()

// Tests that change user must be able to reach their directories.
process.umask(0o022)
const scratch = realpathSync(mkdtempSync(join(tmpdir(), 'gridnode-')))
// Daemons under test that check their paths need permission to traverse this directory.
chmodSync(scratch, 0o711)
const reports: Report[] = []
const queue: Batch[] = []
let started = 0
let isHeavyRunning = false
let repeatsLeft = options.once ? 0 : repeatsMax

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

const showAll = batches.length === 1
const compileCache =
  process.env['NODE_COMPILE_CACHE'] ?? join(import.meta.dirname, '../node_modules/.cache/gridnode')
if (words.length === 0 && !options.outside && !existsSync(compileCache)) {
  const paths = batches.flatMap(({ files }) => files.map(({ path }) => join(root, path)))
  fillCompileCache(paths, compileCache)
}
const shared: Readonly<Record<string, string>> = {
  // Saves a quarter of a second of CPU time for each process.
  NODE_COMPILE_CACHE: compileCache,
  ...(process.stdout.isTTY ? { FORCE_COLOR: '1' } : {}),
  ...(options.release ? { GRIDNODE_TEST_RELEASES: 'all' } : {}),
  ...(await buildProgram(root, join(root, '.cache', `program-${process.pid}`))),
}
const [lanes, idleLanes] = laneCounts()
const idleCores = watchIdleCores()
const silence = setInterval(() => {
  for (const line of describeRunning()) process.stdout.write(`still running: ${line}\n`)
}, silenceSeconds * 1_000)
for (const stage of stages) {
  queue.push(...stage)
  await Promise.all(Array.from({ length: lanes + idleLanes }, (_, lane) => drain(lane)))
  await repeatFailed()
  if (reports.some(hasFailed)) break
}
idleCores.stop()
clearInterval(silence)
finish(batches.length === 0 ? [`no test file matches: ${process.argv.slice(2).join(' ')}`] : [])

/** The number of lanes that always run, and of those that run only while cores are idle. */
function laneCounts(): [number, number] {
  if (options.jobs !== undefined) return [Number(options.jobs), 0]
  if (options.outside) return [outsideLanes, outsideIdleLanes]
  const scaled = (eachCore: number): number => Math.min(lanesMax, availableParallelism() * eachCore)
  return [scaled(lanesEachCore), scaled(idleLanesEachCore)]
}

async function drain(lane: number): Promise<void> {
  for (;;) {
    if (lane >= lanes) await untilCoresAreIdle()
    // The lane that runs a heavy batch may have to take all others, so it must not wait for idle cores.
    const at = queue.findIndex(({ isHeavy }) => !isHeavy || (!isHeavyRunning && lane < lanes))
    if (at < 0) break
    const batch = queue.splice(at, 1)[0]!
    if (batch.isHeavy) isHeavyRunning = true
    reports.push(await attempt(batch, lane))
    if (batch.isHeavy) isHeavyRunning = false
  }
}

/** Repeats the failed processes one at a time, as long as the run can still pass. */
async function repeatFailed(): Promise<void> {
  const failed = reports.filter(hasFailed)
  if (failed.length > repeatsLeft || !failed.every(isRepeatable)) return
  repeatsLeft -= failed.length
  for (const first of failed) {
    process.stdout.write(`repeating ${first.name}\n`)
    const second = await attempt(first.batch, 0, first)
    reports[reports.indexOf(first)] = second
    if (hasFailed(second)) return
  }
}

async function attempt(batch: Batch, lane: number, firstAttempt?: Report): Promise<Report> {
  // Two runs on one machine start at different blocks.
  const port = firstPort + ((process.pid * 7 + lane) % blocks) * portsEachLane
  const env = {
    ...shared,
    ...(selection.hasBudget && !firstAttempt ? firstWaits(batch) : {}),
    GRIDNODE_TEST_PORTS: `${port}-${port + portsEachLane - 1}`,
  }
  const folder = join(scratch, String((started += 1)))
  const ran = await runBatch(batch, { root, folder, env, measures: options.record })
  const report = firstAttempt ? { ...ran, firstAttempt } : ran
  if (inCi) refuseSkipped(report.result)
  const measurements = measurementsOf(report)
  updateFailed(root, measurements)
  if (options.record) recordCosts(root, batch.size, measurements)
  tell(report)
  silence.refresh()
  return report
}

function hasFailed({ result }: Report): boolean {
  return result.failures.length > 0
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
  for (const part of result.files) part.failures += part.skipped
}

function tell({ name, result, output, seconds, cpuSeconds }: Report): void {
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
  const flaky = reports.flatMap((report) => (hasFailed(report) ? [] : (report.firstAttempt ?? [])))
  for (const { name, result, output } of [...flaky, ...reports.filter(hasFailed)]) {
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
  const { omitted } = selection
  if (leftOut + omitted.length > 0) {
    const directories = [...Map.groupBy(omitted, ({ path }) => path.split('/')[1])]
    const counts = directories.map(([name, files]) => `${name} ${files.length}`).join(', ')
    process.stdout.write(
      `left out: ${omitted.length} files${counts && ` (${counts})`} and ${leftOut} slow tests. ` +
        '--list shows the files. To run everything: npm run test:all\n',
    )
  }
  const unfinished = batches.filter((batch) => !reports.some((report) => report.batch === batch))
  if (unfinished.length > 0) {
    const count = unfinished.flatMap(({ files }) => files).length
    process.stdout.write(`not run: ${count} files, because the run ended early\n`)
  }
  for (const { name, result } of flaky) {
    for (const failure of result.failures) process.stdout.write(`FLAKY ${name}: ${failure}\n`)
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
