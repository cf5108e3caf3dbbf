// Runs cases of one state in a new home directory: directly, or as an array that starts at a host.

import { copyFileSync, globSync, lstatSync, mkdirSync, mkdtempSync } from 'node:fs'
import { readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { openClient } from '../../../cli/base/client.ts'
import { taskRanges } from '../../../cli/jobs/task-rows.ts'
import type { BatchRow } from '../../../protocol/api/batch.ts'
import { rangesHave } from '../../../protocol/base/ranges.ts'
import type { Case } from '../case.ts'
import type { Shell } from '../direct.ts'
import { placeOf, succeeded } from '../session.ts'
import { hostName, type Site } from '../site.ts'
import { jobDirectory, removeTree } from '../tree.ts'
import { casesDirectory, writeProgram, type State } from './states.ts'

export interface Bench {
  readonly site: Site
  readonly shell: Shell
  /** Receives the home directories. */
  readonly directory: string
  /** The compiled calls.c. */
  readonly program: string
}

/** By case: the lines that it has printed, and one line for each entry that it has left. */
export type Results = ReadonlyMap<string, readonly string[]>

export interface Remote {
  readonly results: Results
  /** By task: why its run at the host did not count. */
  readonly verdicts: readonly (string | undefined)[]
}

const waitSeconds = 20
/** Only meant to stop hangs. */
const waitMsMax = 600_000

export async function runDirectly(bench: Bench, state: State, names: readonly string[]) {
  using home = await openHome(bench, state, names)
  home.change()
  await bench.shell.run(home.directory, [`${commandFor(names)} >.output-0`])
  return await home.results()
}

/** @param tasks the cases of each task */
export async function runAtHost(
  bench: Bench,
  state: State,
  tasks: readonly (readonly string[])[],
): Promise<Remote> {
  const { site } = bench
  using home = await openHome(bench, state, tasks.flat())
  const place = placeOf(site, home.path, { mode: 'home' } as Case)
  using agent = await site.openAgent!(place)
  const script = [
    '#!/bin/sh',
    state.directive ?? '',
    'case $SLURM_ARRAY_TASK_ID in',
    ...tasks.map((names, at) => `${at + 1}) ${commandFor(names)} ;;`),
    'esac\n',
  ]
  writeFileSync(join(home.directory, 'job.sh'), script.join('\n'))
  let tasksAtHost = 0
  site.host!.observers.set(home.path, {
    hasBatchView: false,
    async onQueued({ submission }) {
      if (submission.asOwner) return
      if (tasksAtHost === 0) home.change()
      tasksAtHost += submission.tasks.length
    },
  })
  const command = (...words: string[]) => succeeded(site.command(words, place))
  const text = await command(
    ...'compat --as slurm/sbatch -- --parsable -o.output-%a'.split(' '),
    // A job with a begin time gets a snapshot even if its home is idle.
    '--begin=now',
    `--job-name=${basename(home.path)}`,
    `--array=1-${tasks.length}`,
    'job.sh',
  )
  const id = /^\d+$/m.exec(text)![0]
  const client = openClient(site.directory)
  const { job } = await client.call('GET /v1/jobs/:id', { id })
  if (agent.staysHome(job)) throw new Error(`the job does not leave: ${text}`)
  await command('alter', id, `--sites=${hostName}`)

  const hasRun = ({ endedEpochMs, taskRows, unchecked = '' }: BatchRow): boolean =>
    endedEpochMs !== undefined ||
    (taskRows.length === tasks.length &&
      taskRows.every(
        ({ task, state }) =>
          ['done', 'failed'].includes(state) || rangesHave(taskRanges(unchecked), task),
      ))
  const nextChange = async (since: string | undefined): Promise<string> =>
    (await client.call('GET /v1/batch/changes', { query: { jobs: job, since, wait: waitSeconds } }))
      .at
  let row: BatchRow | undefined
  let since: string | undefined
  // The first invalid run would keep the tasks at home that have not left yet.
  for (const endMs = performance.now() + waitMsMax; row?.endedEpochMs === undefined;) {
    if (performance.now() > endMs) throw new Error(`the job hangs: ${JSON.stringify(row)}`)
    await agent.rescan()
    since = await nextChange(since)
    ;[row] = await client.call('GET /v1/batch', { query: { jobs: job, state: 'all' } })
    if (hasRun(row!)) await agent.round()
  }
  site.host!.observers.delete(home.path)
  if (tasksAtHost !== tasks.length)
    throw new Error(`the host has had ${tasksAtHost} runs of ${tasks.length} tasks: ${text}`)
  const notes = await command('status', id)
  const verdicts = row.taskRows.map(({ task, state, inPlace, detail }) => {
    if (state !== 'done') throw new Error(`${tasks[task - 1]!.join()} has ${state}: ${detail}`)
    const note = new RegExp(`task ${task} of job ${id} runs again.*?, (it .*)`).exec(notes)
    return inPlace ? (note?.[1] ?? 'the host has stopped it') : undefined
  })
  return { results: await home.results(), verdicts }
}

function commandFor(names: readonly string[]): string {
  return `./calls run ${casesDirectory} ${names.join(' ')}`
}

async function openHome(bench: Bench, state: State, names: readonly string[]) {
  const path = mkdtempSync(join(bench.directory, 'home-'))
  const directory = jobDirectory(path)
  const at = (...parts: string[]): string => join(directory, casesDirectory, ...parts)
  for (const name of names) {
    mkdirSync(at(name), { recursive: true })
    writeProgram(at(name, 'other'))
    state.create(at(name, 'path'))
  }
  copyFileSync(bench.program, join(directory, 'calls'))
  if (state.ignored) writeFileSync(join(directory, '.gridnodeignore'), state.ignored)
  await bench.shell.run(directory, [`./calls stamp ${casesDirectory}`])
  /** The two homes have different change times, so a result only says whether it has one of its own home. */
  const changeTimes = new Set<string>()
  const read = (name: string): string => readFileSync(join(directory, name), 'latin1')
  return {
    path,
    directory,
    change(): void {
      for (const name of names) state.change?.(at(name, 'path'))
      for (const entry of globSync('*/**', { cwd: at() }))
        changeTimes.add(`${entry.split('/')[0]} ${lstatSync(at(entry), { bigint: true }).ctimeNs}`)
    },
    async results(): Promise<Results> {
      await bench.shell.run(directory, [`./calls dump ${casesDirectory} >.tree`])
      const output = globSync('.output-*', { cwd: directory }).map(read).join('')
      const entries = read('.tree').split('\n').toSorted()
      const trees = Map.groupBy(entries, (line) => line.split(/[ /]/)[0])
      return new Map(
        output
          .matchAll(/^case (\S+)\n([^]*?^end \d+)$/gm)
          .map(([, name, answers]) => [
            name!,
            [
              ...answers!
                .replace(/(?<=ctime=)\d+/, (ns) =>
                  changeTimes.has(`${name} ${ns}`) ? 'home' : 'other',
                )
                .split('\n'),
              ...(trees.get(name) ?? []).map((line) => `.${line.slice(name!.length)}`),
            ],
          ]),
      )
    },
    [Symbol.dispose]: () => removeTree(path),
  }
}
