// Groups the cases into jobs, compares their results with those of the direct runs, and prints them.

import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { compile, localCompiler } from '../../../node/system/compile-library.ts'
import { inParallel } from '../../../node/system/parallel.ts'
import { openShell } from '../direct.ts'
import { openLocalSites } from '../local-site.ts'
import { runAtHost, runDirectly, type Bench } from './runs.ts'
import { states, type Kind, type State } from './states.ts'

interface Options {
  readonly checkout: string
  readonly directory: string
  /** Selects cases by `NAME on STATE`. */
  readonly only: RegExp
  readonly isVerbose: boolean
}

interface CallCase {
  readonly call: string
  readonly name: string
  readonly kind: Kind
}

interface Outcome extends CallCase {
  readonly title: string
  readonly direct: readonly string[]
  /** Why the run at the host did not count. */
  readonly verdict: string | undefined
  readonly failure: string | undefined
}

/** Each task gets a copy of the cases of its whole array. */
const tasksPerArray = 16
const concurrency = 4

/** Returns whether every case has passed. */
export async function runMatrix({ checkout, directory, only, isVerbose }: Options) {
  const program = join(directory, 'calls')
  const source = join(import.meta.dirname, 'calls.c')
  compile(localCompiler, { source, target: program, flags: ['-Os', '-s'], neededBy: 'this test' })
  const cases = execFileSync(program, ['list'], { encoding: 'utf8' })
    .trim()
    .split('\n')
    .map((line): CallCase => {
      const [call, name, kind] = line.split(' ') as [string, string, Kind]
      return { call, name, kind }
    })
  const failures = recordedCalls(checkout)
    .filter((call) => !cases.some((one) => one.call === call))
    .map((call) => `${call}: cases.h has no case`)

  await using shell = openShell()
  const runs = { linked: 0, copied: 0 }
  await using sites = await openLocalSites({ checkout, parent: directory, runs })
  const bench = { site: await sites.siteFor('home'), shell, directory, program }
  const byState = new Map(states.map((state): [State, Outcome[]] => [state, []]))
  await inParallel(states, concurrency, async (state) => {
    const selected = cases.filter(
      (one) => only.test(titleOf(one, state)) && (state.sample?.test(one.name) ?? true),
    )
    if (selected.length > 0) byState.set(state, await checkState(bench, state, selected))
  })
  const outcomes = [...byState.values()].flat()
  for (const { title, direct, verdict } of isVerbose ? outcomes : [])
    print([`${title}: ${verdict ?? 'valid'}`, ...direct].join('\n    '))
  if (only.test('')) failures.push(...idleCalls(outcomes))
  failures.push(
    ...outcomes.flatMap(({ title, failure }) => (failure ? `${title}: ${failure}` : [])),
  )
  const counts = [...byState].map(([{ name }, found]) => `${name}: ${countsOf(found)}`)
  print([...failures, ...counts, `all: ${countsOf(outcomes)}`].join('\n'))
  return failures.length === 0 && outcomes.length > 0
}

/** Returns the calls of this architecture that observe or have an effect. */
function recordedCalls(checkout: string): string[] {
  const table = readFileSync(join(checkout, 'node/host/lookups/recorder/call-table.h'), 'utf8')
  const rows = [...table.matchAll(/^(\w+)\((\w+),[\d, ]+(?:OBSERVATION|EFFECT)\b/gm)]
  if (rows.length === 0) throw new Error('the table of calls has another format')
  return rows.flatMap(([, macro, call]) =>
    macro === 'BOTH' || process.arch === 'x64' ? call! : [],
  )
}

/** A call that fails in every state probably has wrong arguments. These two need a running server. */
function idleCalls(outcomes: readonly Outcome[]): string[] {
  const lines = new Set(
    outcomes.flatMap(({ direct }) => direct.map((one) => one.replace(/ \d+$/, ''))),
  )
  const answers = ['returns', 'starts', 'fails with ENOSYS', 'fails with ECONNREFUSED']
  return [...new Set(outcomes.map(({ call }) => call))]
    .filter((call) => !answers.some((answer) => lines.has(`${call} ${answer}`)))
    .map((call) => `${call}: no direct run succeeds`)
}

async function checkState(bench: Bench, state: State, cases: readonly CallCase[]) {
  const namesOf = (some: readonly CallCase[]): string[] => some.map(({ name }) => name)
  const expected = await runDirectly(bench, state, namesOf(cases))
  const outcomes: Outcome[] = []
  const run = async (tasks: readonly (readonly CallCase[])[]): Promise<void> => {
    const { results, verdicts } = await runAtHost(bench, state, tasks.map(namesOf))
    for (const [at, task] of tasks.entries()) {
      const verdict = verdicts[at]
      // A verdict excuses only the case that has caused it.
      if (verdict !== undefined && task.length > 1) {
        await runEach(split(task))
        continue
      }
      for (const one of task) {
        const direct = expected.get(one.name)!
        const isFalseAlarm = verdict !== undefined && state.valid.includes(one.kind)
        const failure = isFalseAlarm
          ? `a needless second run: ${verdict}`
          : differenceOf(direct, results.get(one.name) ?? [])
        outcomes.push({ ...one, title: titleOf(one, state), direct, verdict, failure })
      }
    }
  }
  const runEach = async (tasks: readonly (readonly CallCase[])[]): Promise<void> => {
    for (let at = 0; at < tasks.length; at += tasksPerArray)
      await run(tasks.slice(at, at + tasksPerArray))
  }
  const {
    shared = [],
    single = [],
    stopping = [],
  } = Object.groupBy(cases, ({ kind }) =>
    state.valid.includes(kind) ? 'shared' : kind === 'STOPS' ? 'stopping' : 'single',
  )
  await runEach([...(shared.length > 0 ? [shared] : []), ...single.map((one) => [one])])
  // A stopped task takes the others of its array home.
  for (const one of stopping) await run([[one]])
  return outcomes
}

/** Few cases of a task cause its verdict, so two rounds find them with few runs. */
function split(task: readonly CallCase[]): CallCase[][] {
  const size = task.length > 12 ? Math.ceil(Math.sqrt(task.length)) : 1
  return [...Map.groupBy(task, (_, at) => Math.floor(at / size)).values()]
}

function differenceOf(direct: readonly string[], all: readonly string[]): string | undefined {
  // Copy-back keeps the version that a task has overwritten unseen.
  const remote = all.filter((line) => !/^\S+\.gridnode-\d+ /.test(line))
  if (direct.join('\n') === remote.join('\n')) return undefined
  return [
    'another result',
    ...direct.flatMap((line) => (remote.includes(line) ? [] : `direct    ${line}`)),
    ...remote.flatMap((line) => (direct.includes(line) ? [] : `gridnode  ${line}`)),
  ].join('\n    ')
}

function titleOf({ name }: CallCase, state: State): string {
  return `${name} on ${state.name}`
}

function countsOf(outcomes: readonly Outcome[]): string {
  const { equal, invalid, failed } = Object.groupBy(outcomes, ({ failure, verdict }) =>
    failure ? 'failed' : verdict === undefined ? 'equal' : 'invalid',
  )
  return `${outcomes.length} cases, ${equal?.length ?? 0} equal, ${invalid?.length ?? 0} invalid, ${failed?.length ?? 0} failed`
}

function print(text: string): void {
  process.stdout.write(`${text}\n`)
}
