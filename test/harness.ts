// Wraps uvu, and is the only module that uses it. Suites run automatically once the test file has
// been evaluated, a file without tests fails, and every test and hook has a time limit. A stray
// rejection fails the current test, a file that leaves a handle open fails instead of hanging, and
// the exit code reflects the result. At exit, a line that starts with `#test-result ` reports the
// counts as JSON for test/run.ts. `node test/x.test.ts WORDS` runs only the tests whose name
// contains WORDS; `node test/harness.ts [--name=WORDS] FILES...` runs several files in one process.

import { subscribe } from 'node:diagnostics_channel'
import { mkdtempSync, realpathSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import type { suite as Open } from 'uvu'
import { assert, show } from './assertions.ts'
import { invariant, isViolation } from './invariant.ts'
import { enterOwnNetwork } from './runner/network.ts'
import { eventually, exitOf, watchWaits, within } from './waiting.ts'

export { assert, eventually, exitOf, invariant }

/** The argument of a test or a `before` hook. */
export interface Context {
  /** Creates a directory that is removed when the test (or, in `before`, the suite) ends. */
  tmp(): string
  /** Registers a cleanup; the last registered runs first, also after a failure. */
  after(cleanup: () => unknown): void
  /** Skips the test, or in `before` the whole suite. With CI=true, a skip is a failure. */
  skip(reason: string): never
  /** Aborted when the test times out or ends. */
  readonly signal: AbortSignal
}

export type Body = (ctx: Context) => unknown
export interface Limits {
  readonly timeoutSeconds?: number
}
export interface Hook {
  (body: Body, limits?: Limits): void
  each(body: Body, limits?: Limits): void
}
export interface Suite {
  (name: string, body: Body, limits?: Limits): void
  readonly before: Hook
  readonly after: Hook
}

/**
 * The JSON that follows `#test-result `. `complete` is false if the process exited before its tests
 * finished.
 */
export interface FileResult {
  passed: number
  failures: string[]
  /**
   * For each failed test, by name: the error, its details and where it was thrown, in a few lines.
   */
  causes: Record<string, string>
  skipped: { name: string; reason: string }[]
  warnings: string[]
  complete: boolean
  /** One entry for each file that was loaded, in order. */
  files: FilePart[]
  /** Set if a test failed in `invariant`. */
  hasViolation?: true
}

/** The share of one file's suites in the result of a process. */
export interface FilePart {
  seconds: number
  failures: number
  /** Whether a test started a process that ran concurrently with it. */
  hasProcesses: boolean
}

/** Only meant to stop hangs, because the duration of a test depends on the machine's load. */
const timeoutSecondsDefault = 1_200
/** Shorter than the runner's grace period between SIGTERM and SIGKILL. */
const cleanupTimeoutSeconds = 300
const leftOpenSeconds = Number(process.env['GRIDNODE_TEST_OPEN_SECONDS'] ?? 60)

interface Timed {
  readonly body: Body
  readonly timeoutSeconds: number
}
interface Case extends Timed {
  readonly name: string
}
interface SuiteState {
  readonly name: string
  readonly part: FilePart
  readonly cases: Case[]
  readonly before: Timed[]
  readonly after: Timed[]
  readonly beforeEach: Timed[]
  readonly afterEach: Timed[]
}

class Skipped extends Error {}

const result: FileResult = {
  passed: 0,
  failures: [],
  causes: {},
  skipped: [],
  warnings: [],
  complete: false,
  files: [emptyPart()],
}
const causeLinesMax = 20
const causeColumnsMax = 300
const suites: SuiteState[] = []
const processScope = openScope()
let phase: 'collecting' | 'running' | 'done' = 'collecting'
/** Set by SIGTERM. No further tests are started. */
let stopped = false
let current = '(loading the file)'
let processesStarted = 0
let waits: readonly string[] = []
/** Set while one of several files is loaded. */
let loading = ''
let selection = ''
/** Fails the current test or hook. Set only while one runs. */
let interrupt: ((error: unknown) => void) | undefined

/** A named group of tests. Call it to add a test, whose name must be unique within the suite. */
export function suite(name: string): Suite {
  requireCollecting(name)
  const state: SuiteState = {
    name: loading === '' ? name : `${loading}: ${name}`,
    part: result.files.at(-1)!,
    cases: [],
    before: [],
    after: [],
    beforeEach: [],
    afterEach: [],
  }
  suites.push(state)
  const add = (caseName: string, body: Body, limits?: Limits): void => {
    requireCollecting(caseName)
    if (state.cases.some((known) => known.name === caseName)) {
      throw new Error(`two tests of suite '${name}' are called '${caseName}'; rename one`)
    }
    state.cases.push({ name: caseName, ...timed(body, limits) })
  }
  return Object.assign(add, {
    before: hook(state.before, state.beforeEach),
    after: hook(state.after, state.afterEach),
  })
}

/**
 * Returns a function that provides one instance of a fixture to all files of the process. The
 * fixture opens on first use, and its cleanups run after the last test.
 */
export function sharedFixture<Fixture>(
  open: (ctx: Context) => Fixture | Promise<Fixture>,
): () => Promise<Fixture> {
  let opened: Promise<Fixture> | undefined
  return () => (opened ??= Promise.resolve(processScope.ctx).then(open))
}

/** Whether this run includes a test of the file that is loading, for cases that start early. */
export function isSelected(suiteName: string, caseName: string): boolean {
  return `${loading && `${loading}: `}${suiteName} › ${caseName}`.includes(selection)
}

/** Has the runner print `text` at the end of the run, without failing a test. */
export function warn(text: string): void {
  result.warnings.push(text)
}

function hook(once: Timed[], each: Timed[]): Hook {
  return Object.assign((body: Body, limits?: Limits) => void once.push(timed(body, limits)), {
    each: (body: Body, limits?: Limits) => void each.push(timed(body, limits)),
  })
}

function timed(body: Body, limits: Limits | undefined): Timed {
  return { body, timeoutSeconds: limits?.timeoutSeconds ?? timeoutSecondsDefault }
}

function requireCollecting(name: string): void {
  if (phase === 'collecting') return
  throw new Error(`'${name}' came after the tests had started; register while the file loads`)
}

interface Scope {
  readonly ctx: Context
  skipReason?: string
  /** Aborts the signal when the test's own time ends. */
  expire(): void
  /** Runs the cleanups in reverse order, each with its own time limit, and returns their errors. */
  close(): Promise<unknown[]>
}

function openScope(): Scope {
  const cleanups: (() => unknown)[] = []
  const abort = new AbortController()
  const ctx: Context = {
    tmp() {
      const folder = realpathSync(mkdtempSync(join(tmpdir(), 'gridnode-test-')))
      // Processes that are exiting may still write there.
      cleanups.push(() => rm(folder, { recursive: true, force: true, maxRetries: 30 }))
      return folder
    },
    after(cleanup) {
      cleanups.push(cleanup)
    },
    skip(why) {
      scope.skipReason = why
      throw new Skipped(why)
    },
    signal: abort.signal,
  }
  const expire = (): void => abort.abort(new Error('the test is over'))
  const close = async (): Promise<unknown[]> => {
    const errors: unknown[] = []
    expire()
    for (let cleanup = cleanups.pop(); cleanup; cleanup = cleanups.pop()) {
      const error = await attempt('a cleanup', cleanupTimeoutSeconds, cleanup)
      if (error) errors.push(error.cause)
    }
    return errors
  }
  const scope: Scope = { ctx, expire, close }
  return scope
}

/** Runs one body until it finishes, times out, or a stray error occurs in the process. */
async function attempt(
  what: string,
  timeoutSeconds: number,
  body: () => unknown,
): Promise<{ readonly cause: unknown } | undefined> {
  const stray = Promise.withResolvers<never>()
  interrupt = stray.reject
  stray.promise.catch(() => undefined)
  try {
    const started = Promise.resolve().then(body)
    await within(Promise.race([started, stray.promise]), timeoutSeconds * 1_000, what)
    return undefined
  } catch (cause) {
    return { cause }
  } finally {
    interrupt = undefined
  }
}

async function runCase(owner: SuiteState, one: Case, broken: unknown): Promise<void> {
  const name = `${owner.name} › ${one.name}`
  if (broken instanceof Skipped) {
    result.skipped.push({ name, reason: broken.message })
    return
  }
  announce(name)
  const scope = openScope()
  const errors: unknown[] = []
  if (stopped) errors.push(new Error('not started: the time limit of the file was reached before'))
  else if (broken) errors.push(broken)
  else errors.push(...(await runSteps(owner, one, scope)))
  if (errors.length > 0) {
    fail(name, ...errors)
    throw toldAbove
  }
  const reason = scope.skipReason
  if (reason === undefined) result.passed += 1
  else result.skipped.push({ name, reason })
}

/** Runs the before hooks, the test, the after hooks and the cleanups, and returns all errors. */
async function runSteps(owner: SuiteState, one: Case, scope: Scope): Promise<unknown[]> {
  const errors: unknown[] = []
  const take = async (what: string, step: Timed): Promise<void> => {
    const error = await attempt(what, step.timeoutSeconds, () => step.body(scope.ctx))
    // A shared fixture skips through its own context.
    if (error?.cause instanceof Skipped) scope.skipReason = error.cause.message
    else if (error) errors.push(error.cause)
  }
  for (const step of owner.beforeEach) if (errors.length === 0) await take('before.each', step)
  if (errors.length === 0 && scope.skipReason === undefined) await take('the test', one)
  scope.expire()
  for (const step of owner.afterEach) await take('after.each', step)
  return [...errors, ...(await scope.close())]
}

/**
 * The placeholder error that uvu gets for a failed test, because uvu prints errors only after the
 * suite has ended.
 */
const toldAbove = Object.assign(new Error('told above'), { stack: '' })
const ownFrame = /^ +at .*(\/test\/harness\.ts|\/test\/assertions\.ts|\/uvu\/dist\/)/

/** Counts a failure and prints it immediately: the first error with its causes, then the others. */
function fail(name: string, ...errors: readonly unknown[]): void {
  result.failures.push(name)
  if (errors.some(isViolation)) result.hasViolation = true
  const [first, ...others] = errors
  const error = first instanceof Error ? first : { stack: `thrown, no Error: ${show(first)}` }
  const notes = [
    'details' in error && typeof error.details === 'string' ? error.details : '',
    'cause' in error && error.cause !== undefined ? `cause: ${show(error.cause)}` : '',
    ...others.map((other) => `and then: ${other instanceof Error ? other.stack : show(other)}`),
  ]
  const stack = (error.stack ?? String(first)).split('\n').filter((line) => !ownFrame.test(line))
  const lines = [...stack.slice(0, 1), ...notes, ...stack.slice(1)].filter((note) => note !== '')
  const text = lines.join('\n')
  result.causes[name] ??= text
    .split('\n', causeLinesMax)
    .map((line) => line.slice(0, causeColumnsMax))
    .join('\n')
  process.stdout.write(`\n  FAIL ${name}\n${text.replaceAll(/^/gm, '    ')}\n`)
}

/** Records the current test and its long waits, which the runner reports if this process hangs. */
function announce(name: string): void {
  current = name
  const file = process.env['GRIDNODE_TEST_PROGRESS']
  if (file) writeFileSync(file, [name, ...waits.map((what) => `waiting for ${what}`)].join('; '))
}

async function runAll(exec: () => Promise<void>, open: typeof Open, words: string): Promise<void> {
  phase = 'running'
  for (const state of suites) {
    const chosen = state.cases.filter((one) => `${state.name} › ${one.name}`.includes(words))
    if (chosen.length === 0) continue
    const scope = openScope()
    const registered = open(state.name)
    let broken: unknown
    let endPart: () => void
    registered.before(async () => {
      endPart = beginPart(state.part)
      for (const step of state.before) {
        announce(`${state.name} › before`)
        const error = await attempt('before', step.timeoutSeconds, () => step.body(scope.ctx))
        broken ??= error && wrapHook('before', error.cause)
      }
    })
    for (const one of chosen) registered(one.name, () => runCase(state, one, broken))
    registered.after(async () => {
      announce(`${state.name} › after`)
      for (const step of state.after) {
        const error = await attempt('after', step.timeoutSeconds, () => step.body(scope.ctx))
        if (error) fail(current, error.cause)
      }
      for (const error of await scope.close()) fail(current, error)
      endPart()
    })
    registered.run()
  }
  await exec()
  announce('(closing the shared fixtures)')
  for (const error of await processScope.close()) fail(current, error)
}

function emptyPart(): FilePart {
  return { seconds: 0, failures: 0, hasProcesses: false }
}

/** Returns a function that adds to `part` what has happened since this call. */
function beginPart(part: FilePart): () => void {
  const [beginMs, failures, processes] = [
    performance.now(),
    result.failures.length,
    processesStarted,
  ]
  return () => {
    part.seconds += (performance.now() - beginMs) / 1_000
    part.failures += result.failures.length - failures
    part.hasProcesses ||= processesStarted > processes
  }
}

function wrapHook(what: string, cause: unknown): Error {
  if (cause instanceof Skipped) return cause
  const text = cause instanceof Error ? cause.message : show(cause)
  return new Error(`the suite's ${what} hook failed: ${text}`, { cause })
}

/** Runs the tests of `files` whose names contain `words`. */
async function main(files: readonly string[], words: string): Promise<void> {
  selection = words
  process.on('unhandledRejection', strayError)
  process.on('uncaughtException', strayError)
  process.once('SIGTERM', timeIsUp)
  process.on('exit', report)
  // Reporting a closed pipe as a stray error would write to it again, without end.
  process.stdout.on('error', () => undefined)
  // Other accounts must be able to read what a test creates for them.
  process.umask(0o022)
  subscribe('child_process', () => void (processesStarted += 1))
  watchWaits((pending) => {
    waits = pending
    announce(current)
  })
  // With this flag, which uvu's own command line also sets, uvu does not start tests automatically.
  const shared = globalThis as { UVU_DEFER?: number; UVU_QUEUE?: unknown[][] }
  shared.UVU_DEFER = 1
  const uvu = await import('uvu')
  shared.UVU_QUEUE = [[null]]
  // A single file is the program's entry: importing it again waits for its evaluation to end.
  for (const [at, file] of files.entries()) {
    result.files[at] ??= emptyPart()
    if (files.length > 1) loading = relative(import.meta.dirname, file).replace('.test.ts', '')
    try {
      await import(pathToFileURL(file).href)
    } catch (error) {
      strayError(error)
      phase = 'done'
      return
    }
  }
  try {
    await runAll(() => uvu.exec(), uvu.suite, words)
  } catch (error) {
    fail('the harness could not run the tests', error)
  }
  const ran = result.passed + result.failures.length + result.skipped.length
  // The runner decides whether a name has matched in any of its processes.
  if (ran === 0 && words && isTestFile) fail(`no test is called '${words}'`, 'nothing ran')
  for (const [at, file] of files.entries()) {
    const hasTests = suites.some(({ part, cases }) => part === result.files[at] && cases.length > 0)
    if (!hasTests) fail('this file has no tests', file)
  }
  result.complete = true
  phase = 'done'
  announce('(after the last test)')
  endUnlessOver(openLooks)
}

const openLooks = 10

/** Polls several times, because a process that was paused may not have exited by the first poll. */
function endUnlessOver(looks: number): void {
  setTimeout(
    () => {
      if (looks > 1) return endUnlessOver(looks - 1)
      const open = process
        .getActiveResourcesInfo()
        .filter((name) => name !== 'Timeout')
        .join(', ')
      fail('something was left open after the last test', `still open: ${open || 'a timer'}`)
      process.exit(1)
    },
    (leftOpenSeconds * 1_000) / openLooks,
  ).unref()
}

/**
 * At the file's time limit, the current test fails, its cleanups run, and no further test starts.
 */
function timeIsUp(): void {
  stopped = true
  const error = new Error(`the file's time limit was reached during ${current}`)
  if (interrupt) interrupt(error)
  else fail(error.message, error)
  if (phase !== 'running') process.exit(1)
}

const seen = new Set<unknown>()

function strayError(error: unknown): void {
  if (seen.has(error)) return
  seen.add(error)
  if (interrupt) interrupt(error)
  else fail(`stray error: ${current}`, error)
}

function report(code: number): void {
  if (phase === 'collecting') fail('the process ended while the file was loading', current)
  if (phase === 'running') fail('the process ended before its tests did', `during: ${current}`)
  for (const { name, reason } of result.skipped) {
    process.stdout.write(`  skipped: ${name}: ${reason}\n`)
  }
  process.stdout.write(`\n#test-result ${JSON.stringify(result)}\n`)
  process.exitCode = result.failures.length > 0 ? 1 : code
}

const [, entry = '', ...others] = process.argv
const isTestFile = /(\.test|\/test\/outside\/[^/]+)\.ts$/.test(entry)
if ((import.meta.main ? others : [entry]).some((path) => path.endsWith('.test.ts')))
  enterOwnNetwork()
if (isTestFile) void main([realpathSync(entry)], others[0] ?? '')
else if (import.meta.main) {
  const { values, positionals } = parseArgs({
    options: { name: { type: 'string', default: '' } },
    allowPositionals: true,
  })
  void main(
    positionals.map((file) => realpathSync(file)),
    values.name,
  )
}
