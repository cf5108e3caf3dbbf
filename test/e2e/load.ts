// Simulates users who continuously submit jobs at several homes, whatever happens to the daemons.
// Each user repeats a request until it gets a response. Every task records its run as one line in a
// file outside the job, and every acknowledged job is stored with its expected outcome.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { JobSummary, SubmitResponse } from '../../protocol/api/jobs.ts'
import { assert, invariant } from '../harness.ts'
import { randomBytes } from '../seed.ts'
import { seededRandom, type Random } from '../sim/random.ts'
import { ended, entriesOf, jobOf } from './federation.ts'
import { cancel, prepare, resultBytes, sha256 } from './jobs.ts'
import type { Site } from './site.ts'

export interface LoadOptions {
  /** The directory for the inputs and the run records. */
  readonly folder: string
  readonly homes: readonly Site[]
  readonly seed: number
  /** The number of jobs that each home keeps open. */
  readonly openMax: number
  /** Aborted when responses are no longer needed. */
  readonly signal: AbortSignal
}

export interface Load {
  readonly answered: readonly Answered[]
  /** Stops submitting, and resolves when every request has received a response. */
  stop(): Promise<void>
  /** Returns the recorded task runs. */
  runs(): Run[]
}

export interface Answered {
  readonly home: Site
  readonly job: string
  readonly tasks: number
  readonly input: Buffer
}

export interface Run {
  readonly job: string
  readonly task: number
  readonly contract: string
  readonly line: string
}

const tasksMax = 5
/** The run times of short and long tasks. Some tasks outlast a network cut. */
const shortMs = [50, 1_500] as const
const longMs = [6_000, 18_000] as const
const longPermille = 150
const cancelPermille = 60
const cancelMs = [0, 4_000] as const
const remotePermille = 600
const inputBytes = [1, 300_000] as const
const againMs = 250

export function openLoad(options: LoadOptions): Load {
  const answered: Answered[] = []
  const lines = join(options.folder, 'lines')
  mkdirSync(options.folder, { recursive: true })
  writeFileSync(lines, '')
  const goOn = { yes: true }
  const cancels: Promise<unknown>[] = []
  const people = options.homes.map((home) =>
    handInJobs({
      ...options,
      home,
      lines,
      goOn,
      answered,
      cancels,
      random: seededRandom(options.seed, `jobs of ${home.name}`),
    }),
  )
  const all = Promise.all(people)
  // `stop` reports the error. This handler prevents an unhandled rejection until then.
  all.catch(() => undefined)
  return {
    answered,
    async stop() {
      goOn.yes = false
      await all
      await Promise.all(cancels)
    },
    runs: () =>
      readFileSync(lines, 'utf8')
        .split('\n')
        .filter((line) => line !== '')
        .map((line) => {
          const [job = '', task = '', contract = ''] = line.split(' ')
          return { job, task: Number(task), contract, line }
        }),
  }
}

interface Person extends LoadOptions {
  readonly home: Site
  readonly lines: string
  readonly goOn: { readonly yes: boolean }
  readonly answered: Answered[]
  /** The cancellation attempts in progress. */
  readonly cancels: Promise<unknown>[]
  readonly random: Random
}

async function handInJobs(person: Person): Promise<void> {
  const { home, openMax } = person
  const goOn = (): boolean => person.goOn.yes && !person.signal.aborted
  for (let count = 0; goOn(); count++) {
    while (goOn() && !(await hasRoom(home, openMax))) await pause(againMs)
    if (goOn()) await handIn(person, count)
  }
}

async function hasRoom({ client }: Site, openMax: number): Promise<boolean> {
  try {
    return (await client.get<JobSummary[]>('/v1/jobs', { state: 'open' })).length < openMax
  } catch {
    // The daemon is down or shutting down.
    return false
  }
}

async function handIn(person: Person, count: number): Promise<void> {
  const { home, random, folder, lines, answered, cancels } = person
  const tasks = random.between(1, tasksMax)
  const input = randomBytes(random.between(...inputBytes))
  const path = join(folder, `${home.name}-${count}`)
  writeFileSync(path, input)
  const [least, most] = random.bernoulli(longPermille) ? longMs : shortMs
  const seconds = (random.between(least, most) / 1_000).toFixed(3)
  const place = random.bernoulli(remotePermille) ? ('remote' as const) : ('anywhere' as const)
  const cancelAfterMs = random.bernoulli(cancelPermille) ? random.between(...cancelMs) : -1
  const { note, upload } = await prepare({
    ...(tasks > 1 && { tasks: `1-${tasks}` }),
    inputs: [{ path, name: 'input' }],
    outputs: ['result'],
    script: `#!/bin/sh
echo "$GRIDNODE_JOB_ID $GRIDNODE_TASK_ID $GRIDNODE_CONTRACT" >>${lines}
sleep ${seconds}
cp input result
`,
    options: { place },
  })
  while (!person.signal.aborted) {
    try {
      await upload(home)
      const { job } = await home.client.post<SubmitResponse>('/v1/jobs', note)
      answered.push({ home, job, tasks, input })
      if (cancelAfterMs < 0) return
      // Best effort, because the home may be down.
      cancels.push(
        pause(cancelAfterMs)
          .then(() => cancel(home, job))
          .catch(() => undefined),
      )
      return
    } catch (error) {
      // After a restart, the daemon returns the same response to a repeated request.
      if (home.running() && !isPassing(error)) throw error
      await pause(againMs)
    }
  }
}

/**
 * Whether the error is transient: the daemon is down, is starting, or crashed during the request or
 * lost its inputs in a crash.
 */
function isPassing(error: unknown): boolean {
  const { code } = error as { readonly code?: string }
  return ['unreachable', 'conflict', 'timeout', 'ECONNRESET', 'EPIPE'].includes(code ?? '')
}

export interface Outcomes {
  readonly jobs: number
  readonly tasks: number
  /** Jobs by their final state. */
  readonly states: Readonly<Record<string, number>>
  /** The notes of the jobs that are neither done nor cancelled. */
  readonly notes: readonly string[]
}

/**
 * Checks that every acknowledged job has ended, and that its completed tasks ran and returned their
 * results.
 */
export async function outcomesOf(load: Load): Promise<Outcomes> {
  const details = []
  for (const one of load.answered) {
    details.push({ ...one, detail: await ended(one.home, one.job) })
  }
  const ran = new Set(load.runs().map(({ line }) => line))
  const states: Record<string, number> = {}
  const notes: string[] = []
  let tasks = 0
  for (const { home, job, detail, input, ...one } of details) {
    states[detail.state] = (states[detail.state] ?? 0) + 1
    tasks += detail.tasks.total
    if (detail.state === 'done') assert.equal(detail.tasks.done, one.tasks, `${job} is whole`)
    else if (detail.state !== 'cancelled') {
      notes.push(`${home.name} ${job} ${detail.state}: ${detail.note}`)
    }
    for (const { state, task, contract } of detail.taskRows) {
      if (state !== 'done') continue
      assert.ok(ran.has(`${job} ${task} ${contract}`), `${job} ${task} ran under ${contract}`)
      const path = one.tasks > 1 ? `${task}/result` : 'result'
      const result = await resultBytes(home, job, path)
      assert.equal(sha256(result), sha256(input), `the result of ${job} ${task}`)
    }
  }
  return { jobs: details.length, tasks, states, notes }
}

/**
 * Checks that no host was paid for more than it ran, and that the cost of each home's jobs matches
 * its ledger.
 */
export async function paidForWhatRan(load: Load): Promise<void> {
  const runs = load.runs()
  for (const home of new Set(load.answered.map((one) => one.home))) {
    const entries = await entriesOf(home)
    const jobs = load.answered.filter((one) => one.home === home)
    const contractOf = new Map(
      entries
        .filter(({ kind, from }) => kind === 'hold' && from === home.name)
        .map(({ sid, body }) => [sid, String(body['contract'])]),
    )
    const claimed = new Map<string, number>()
    const accepted = new Map<string, bigint>()
    for (const { kind, body } of entries) {
      const hold = String(body['hold'])
      const contract = contractOf.get(hold)
      if (contract === undefined) continue
      // Accepted amounts are cumulative.
      if (kind === 'accept') accepted.set(hold, BigInt(String(body['amount'])))
      if (kind !== 'usage' || body['final'] !== 1) continue
      claimed.set(contract, (claimed.get(contract) ?? 0) + Number(body['tasks']))
    }
    const details = await Promise.all(jobs.map(({ job }) => jobOf(home, job)))
    for (const [sid, tasks] of claimed) {
      const ran = runs.filter(({ contract }) => sid.startsWith(contract)).length
      const job = details.find((one) => one.contracts.some((it) => sid.startsWith(it.contract)))
      const text = `${home.name}: ${tasks} tasks claimed, ${ran} ran under ${sid}`
      invariant(() => assert.ok(tasks <= ran, `${text}\n${JSON.stringify(job)}`))
    }
    const spent = details.reduce((sum, one) => sum + BigInt(one.spent), 0n)
    const paid = [...accepted.values()].reduce((sum, one) => sum + one, 0n)
    invariant(() =>
      assert.equal(spent, paid, `${home.name}: what its jobs have cost is what it has accepted`),
    )
  }
}

/** Checks that no run record is duplicated, and that each belongs to an acknowledged job. */
export function ranOnce(load: Load): void {
  const runs = load.runs()
  const seen = new Set<string>()
  const twice = runs.filter(({ line }) => seen.has(line) || !seen.add(line))
  invariant(() =>
    assert.equal(
      twice.map(({ line }) => line),
      [],
      'no task ran twice under one contract',
    ),
  )
  const known = new Set(load.answered.map(({ job }) => job))
  const strange = runs.filter(({ job }) => !known.has(job))
  invariant(() =>
    assert.equal(
      strange.map(({ line }) => line),
      [],
      'only submitted jobs ran',
    ),
  )
}
