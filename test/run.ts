// Runs the test files, and ends with the line `N passed, N failed`, plus `, N skipped` if any.
// Without arguments, it runs the quick tier. With CI=true, a skipped test is a failure.
//
//   node test/run.ts [WORDS...]   run the groups called WORDS, and the files whose path contains one
//   --gate                        run the gate
//   --all                         run the processes of the full suite that have not passed on this tree
//   --outside                     run test/outside/*.ts instead
//   --name TEXT                   run only the tests whose name contains TEXT
//   --minutes N                   start no process after N minutes
//   --list, --packages            only print the processes, or the packages that they need
//   --jobs N, --once              run N processes at a time; do not repeat failed ones
//   --root FOLDER                 look for test/ in FOLDER

import { chmodSync, existsSync, mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { installReleaseFor } from './released/release.ts'
import { buildProgram } from './runner/build-program.ts'
import { fillCompileCache } from './runner/compile-cache.ts'
import { watchIdleCores } from './runner/idle-cores.ts'
import { openJournal, type Entry } from './runner/journal.ts'
import { ownNetwork } from './runner/network.ts'
import { packagesFor } from './runner/packages.ts'
import { planOf, type Batch } from './runner/plan.ts'
import { describeRunning, endAll, runBatch, type Report } from './runner/process.ts'
import { hasSafetyFailure, isRepeatable, repeatsMax } from './runner/repeat.ts'
import { budgetLines, closingLines, hasFailed, processLines } from './runner/report.ts'
import { optionsOf, select } from './runner/selection.ts'
import { staticChecks } from './runner/tiers.ts'

const campusesMax = 2
const idleWanted = 0.25
/** Below the kernel's ephemeral port range. */
const [firstPort, portsEachLane, blocks] = [10_000, 200, 100] as const
/** After this long without a line of output, the runner reports what is still running. */
const silenceSeconds = Number(process.env['GRIDNODE_TEST_SILENCE_SECONDS'] ?? 60)

const inCi = /^(1|true)$/i.test(process.env['CI'] ?? '')
const [options, selected] = readArguments()
const { root, words, name, outside } = options
const deadlineMs = Number(options.minutes ?? Infinity) * 60_000
const isTier = words.length === 0 && name === '' && !outside
const isVariant = process.env['GRIDNODE_SEED'] ?? process.env['GRIDNODE_TEST_REMOTE']
const journal =
  isTier && (options.all || options.gate) && !isVariant ? openJournal(root) : undefined
const earlier = options.all ? (journal?.earlier ?? []) : []
const resumed: Entry[] = []
const batches = planOf(root, selected).filter((batch) => {
  const last = earlier.findLast(({ paths }) => paths.join() === batch.paths.join())
  if (last?.outcome !== 'passed' || batch.area === staticChecks) return true
  resumed.push(last)
  return false
})
const files = batches.flatMap((batch) => batch.paths)
if (options.list || options.packages) {
  const lines = options.packages ? packagesFor(root, files) : batches.map((batch) => batch.name)
  await new Promise((resolve) => process.stdout.write([...lines, ''].join('\n'), resolve))
  process.exit()
}

// Tests that change user must be able to reach their directories.
process.umask(0o022)
const scratch = realpathSync(mkdtempSync(join(tmpdir(), 'gridnode-')))
// Daemons under test that check their paths need permission to traverse this directory.
chmodSync(scratch, 0o711)
// The tests of test/outside install programs from package registries.
const within = outside ? [] : ownNetwork()
const reports: Report[] = []
const broken = new Set(
  earlier.flatMap((entry) =>
    entry.outcome === 'unsafe' ? `${entry.name} has failed a safety check on this tree` : [],
  ),
)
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
    endAll()
    broken.add(`the run was stopped by ${signal}`)
    finish()
    process.exit(1)
  })
}

const compileCache =
  process.env['NODE_COMPILE_CACHE'] ?? join(import.meta.dirname, '../node_modules/.cache/gridnode')
if (isTier && !existsSync(compileCache)) {
  fillCompileCache(
    files.map((path) => join(root, path)),
    compileCache,
  )
}
installReleaseFor(files.map((path) => join(root, path)))
const shared: Readonly<Record<string, string>> = {
  // Saves a quarter of a second of CPU time for each process.
  NODE_COMPILE_CACHE: compileCache,
  // Without a namespace, this at least stops DNS queries.
  ...(!outside && within.length === 0 && { RES_OPTIONS: 'attempts:0' }),
  ...(process.stdout.isTTY ? { FORCE_COLOR: '1' } : {}),
  ...(await buildProgram(root, join(root, '.cache', `program-${process.pid}`))),
}
const silence = setInterval(() => {
  print(describeRunning().map((line) => `still running: ${line}`))
}, silenceSeconds * 1_000)
await runAll(batches.filter(({ area }) => area === staticChecks))
if (!reports.some(hasFailed)) {
  await runAll(batches.filter(({ area }) => area !== staticChecks))
  if (!options.once) await repeatFailed()
}
clearInterval(silence)
finish()

function readArguments() {
  try {
    const parsed = optionsOf(process.argv.slice(2))
    return [parsed, select(parsed)] as const
  } catch (error) {
    process.stderr.write(
      `${(error as Error).message}\ntest/run.ts lists the arguments.\n\n0 passed, 1 failed\n`,
    )
    return process.exit(1)
  }
}

/** The number of processes that always run, and the number that may run while cores are idle. */
function laneCounts(): [number, number] {
  if (options.jobs !== undefined) return [Number(options.jobs), Number(options.jobs)]
  // These run whole clusters or virtual machines, which need gigabytes of memory.
  if (outside) return [2, 3]
  const cores = Math.min(8, availableParallelism())
  return [cores + 1, cores * 4]
}

async function runAll(queue: Batch[]): Promise<void> {
  const [lanes, lanesMax] = laneCounts()
  const running = new Map<number, { readonly batch: Batch; readonly ended: Promise<void> }>()
  const endings = (): Promise<void>[] => [...running.values()].map(({ ended }) => ended)
  const idleCores = watchIdleCores()
  while (queue.length > 0 && performance.now() < deadlineMs) {
    const campuses = [...running.values()].filter(({ batch }) => batch.hasCampus).length
    // The campuses determine the length of a run, so they do not wait for idle cores.
    let at = campuses < campusesMax ? queue.findIndex(({ hasCampus }) => hasCampus) : -1
    if (at < 0 && (running.size < lanes || (idleCores.now() ?? 0) >= idleWanted)) {
      at = queue.findIndex(({ hasCampus }) => !hasCampus)
    }
    if (at < 0 || running.size >= lanesMax) {
      await Promise.race([...endings(), pause(250)])
      continue
    }
    const batch = queue.splice(at, 1)[0]!
    const lane = [...Array(lanesMax).keys()].find((one) => !running.has(one))!
    const ended = attempt(batch, lane).then((report) => {
      reports.push(report)
      running.delete(lane)
    })
    running.set(lane, { batch, ended })
    idleCores.reset()
  }
  idleCores.stop()
  await Promise.all(endings())
}

/** Repeats the failed processes one at a time, as long as the run can still pass. */
async function repeatFailed(): Promise<void> {
  const failed = reports.filter(hasFailed)
  if (failed.length > repeatsMax || !failed.every(isRepeatable)) return
  for (const firstAttempt of failed) {
    if (performance.now() >= deadlineMs) return
    print([`repeating ${firstAttempt.name}`])
    const second = await attempt(firstAttempt.batch, 0)
    reports[reports.indexOf(firstAttempt)] = { ...second, firstAttempt }
    if (hasFailed(second)) return
  }
}

async function attempt(batch: Batch, lane: number): Promise<Report> {
  // Two runs on one network start at different blocks.
  const port = firstPort + ((process.pid * 7 + lane) % blocks) * portsEachLane
  const env = { ...shared, GRIDNODE_TEST_PORTS: `${port}-${port + portsEachLane - 1}` }
  const folder = join(scratch, String((started += 1)))
  const report = await runBatch(batch, { root, folder, env, within, name })
  if (journal?.record(entryOf(report)) === false && options.all) {
    broken.add('the tree changed during the run, so the later results were not recorded')
  }
  const { failures, skipped } = report.result
  for (const test of inCi ? skipped.splice(0) : []) {
    failures.push(`skipped, which CI does not allow: ${test.name}: ${test.reason}`)
  }
  if (batches.length === 1 && !hasFailed(report)) print([report.output])
  print(processLines(report))
  silence.refresh()
  return report
}

function entryOf(report: Report): Entry {
  const { batch, result } = report
  let outcome: Entry['outcome'] = result.skipped.length > 0 ? 'skipped' : 'passed'
  if (hasFailed(report)) outcome = hasSafetyFailure(report) ? 'unsafe' : 'failed'
  const cpuSeconds = Number(report.cpuSeconds.toFixed(1))
  return { name: batch.name, paths: batch.paths, outcome, testsPassed: result.passed, cpuSeconds }
}

function finish(): void {
  const entries = [...resumed, ...reports.map(entryOf)]
  const passed = new Set(entries.flatMap((entry) => (entry.outcome === 'passed' ? entry.name : [])))
  const remaining = batches.filter((batch) => !passed.has(batch.name))
  const notes = outside ? [] : budgetLines(entries)
  if (!outside && within.length === 0) {
    notes.push("note: without root and iproute2, the tests share the machine's network namespace")
  }
  if (isTier && options.all) {
    const retried = earlier.filter((entry) => entry.outcome === 'failed' && passed.has(entry.name))
    notes.push(
      ...retried.map((entry) => `FLAKY ${entry.name}: failed in an earlier part`),
      ...remaining.map((batch) => `remaining: ${batch.name}`),
      `full suite${journal ? ` on tree ${journal.hash}` : ''}: ${passed.size} processes passed ` +
        `(${resumed.length} in earlier parts), ${remaining.length} remain`,
    )
  } else if (isTier) notes.push('To run everything: npm run test:all')
  const missing = isTier && options.all ? remaining.length : batches.length - reports.length
  if (missing > 0 && !reports.some(hasFailed)) broken.add(`${missing} processes have not passed`)
  else if (reports.length < batches.length) {
    notes.push(`not run: ${batches.length - reports.length} processes`)
  }
  const testsPassed = entries.reduce((sum, entry) => sum + entry.testsPassed, 0)
  if (name !== '' && entries.every((entry) => entry.outcome === 'passed' && !entry.testsPassed)) {
    broken.add(`no test is called '${name}'`)
  }
  print(closingLines(reports, notes, [...broken], testsPassed))
  if (broken.size > 0 || reports.some(hasFailed) || testsPassed === 0) process.exitCode = 1
}

function print(lines: readonly string[]): void {
  for (const line of lines) process.stdout.write(`${line}\n`)
}
