// Runs the steps of a case with the commands of a user, and records what the user sees.

import { mkdtempSync } from 'node:fs'
import { basename, join } from 'node:path'
import { editScript, isPaused, literalScript, type Case, type Job, type Step } from './case.ts'
import { cleanScratch } from './cleaner.ts'
import { openShell, type Shell } from './direct.ts'
import { shareTable } from './host-faults.ts'
import { interrupt } from './interrupt.ts'
import type { Ending } from './oracle.ts'
import { openPause } from './pause.ts'
import {
  account,
  asUser,
  awaitRest,
  complete,
  placeOf,
  resume,
  slurm,
  submit,
  succeeded,
  type Session,
  type Submitted,
} from './session.ts'
import type { Bench, Run } from './site.ts'
import { contentsOf, readTree, writeTree, type Tree } from './tree.ts'

export interface Observed {
  /** A dependent job with a home got its files after the edits. */
  readonly hasLaterSnapshot?: boolean
  /** The files after the steps and the local edits. */
  readonly before: Tree
  /** The files after copy-back, without the jobs' output files. */
  readonly after: Tree
  /** The content of the jobs' output files. */
  readonly output: string
  readonly endings: readonly Ending[]
  /** The number of runs that were not the first of their task. */
  readonly repeats: number
  readonly hasRunInPlace: boolean
  readonly wasInterrupted: boolean
  /** Restores the files of all jobs, last job first. */
  restore(): Promise<{ readonly tree: Tree; readonly text: string }>
}

interface Stage {
  readonly session: Session
  readonly shell: Shell
  readonly stack: AsyncDisposableStack
  readonly runs: readonly Run[]
  /** By job: the shells of the local jobs that have files open. */
  readonly shells: Map<number, Shell>
}

const outputName = /^\.output-[\d-]+$/
const rejectedState = 'FAILED 79:0'

export async function runThroughGridnode(bench: Bench, one: Case): Promise<Observed> {
  const { shell } = bench
  const site = await bench.siteFor(one.mode)
  const home = mkdtempSync(join(bench.directory, 'home-'))
  const place = placeOf(site, home, one)
  writeTree(home, one.files)
  await using stack = new AsyncDisposableStack()
  const needsAgent = one.mode !== 'no agent' || one.steps.some(({ kind }) => kind === 'watch')
  const agent = needsAgent ? stack.use(await site.openAgent!(place)) : undefined
  const session: Session = { one, site, place, agent, jobs: new Map(), idle: Promise.resolve() }
  const runs: Run[] = []
  stack.defer(() => void site.host?.observers.delete(home))
  site.host?.observers.set(home, {
    hasBatchView: one.hasBatchView,
    async onQueued(run) {
      const isFirst = runs.push(run) === 1
      if (run.submission.asOwner) await session.idle
      else if (isFirst && one.cleaner?.when === 'queued') cleanScratch(run.submission, one.cleaner)
      else if (isFirst && one.freeBytes !== undefined) run.fillDisk(one.freeBytes)
    },
  })
  await using writers = new AsyncDisposableStack()
  if (one.sharedTable) writers.use(shareTable(join(place.cwd, one.sharedTable)))
  const stage = { session, shell, stack, runs, shells: new Map() }
  for (const { kind, job: id } of one.steps) {
    const job = one.jobs.find((it) => it.id === id)!
    await (job.isLocal ? localStep : kind === 'start' ? start : remoteStep)(stage, job, kind)
    if (one.mode === 'home') await awaitRest(session)
  }
  const all = [...session.jobs.values()]
  all.forEach(resume)
  await awaitRest(session)
  if (one.edits.length > 0) await shell.run(place.cwd, one.edits.map(editScript))
  const before = readFiles(home).tree
  const runsBefore = runs.length
  let wasInterrupted = false
  for (const how of one.interruptions) {
    const squeue = () => slurm(session, 'squeue', `-j${all.map(({ id }) => id).join()}`)
    if (await interrupt(how, squeue)) wasInterrupted = true
    if (one.mode === 'home') await awaitRest(session)
  }
  for (const submitted of one.isStepwise ? all.slice(0, -1) : []) {
    await account(session, [submitted])
    await awaitRest(session)
  }
  await complete(session)
  await writers.disposeAsync()
  const { tree: after, output } = readFiles(home)
  const taskRows = all.flatMap(({ row }) => row.taskRows)
  return {
    before,
    hasLaterSnapshot: one.mode === 'home' && runs.length > runsBefore,
    after,
    output,
    endings: all.flatMap(endingsOf),
    repeats: Math.max(
      0,
      runs.flatMap(({ submission }) => submission.tasks).length - taskRows.length,
    ),
    hasRunInPlace: taskRows.some(({ inPlace }) => inPlace),
    wasInterrupted,
    async restore() {
      let text = ''
      for (const { row } of all.toReversed())
        text += (await site.command(['job', 'restore', row.job], place)).text
      return { text, tree: readFiles(home).tree }
    },
  }
}

async function localStep(
  { session, shell, stack, shells }: Stage,
  job: Job,
  kind: Step['kind'],
): Promise<void> {
  const { cwd } = session.place
  if (kind === 'finish') {
    await using own = shells.get(job.id)
    await (own ?? shell).run(cwd, [literalScript(job)])
  } else if (job.opening) {
    const { command, lock } = job.opening
    const own = stack.use(openShell(lock && join(cwd, lock)))
    shells.set(job.id, own)
    await own.source(cwd, command)
  }
}

async function start({ session, shell, stack, runs }: Stage, job: Job): Promise<void> {
  const { one, site, place } = session
  const cleaner = job === one.jobs[0] && one.cleaner?.when === 'running' && one.cleaner
  const name = `${basename(place.env['HOME']!)}-${job.id}`
  const pause =
    cleaner || isPaused(one, job)
      ? stack.use(await openPause(shell, join(site.host!.pipes, name)))
      : undefined
  const submitted = await asUser(session, () => submit(session, job, pause))
  if (!submitted.pause) return
  await submitted.pause.reached()
  if (!cleaner) return
  cleanScratch(runs[0]!.submission, cleaner)
  resume(submitted)
}

async function remoteStep({ session, runs }: Stage, job: Job, kind: Step['kind']): Promise<void> {
  const { one, agent, jobs } = session
  const submitted = jobs.get(job.id)!
  if (kind === 'finish') resume(submitted)
  await awaitRest(session)
  if (kind === 'finish') {
    if (one.mode === 'no agent' || one.isStepwise) await account(session, [submitted])
    else await asUser(session, () => agent!.round())
    return
  }
  // The job has stayed at its home.
  if (!submitted.pause) return
  if (kind === 'watch') return agent!.watch(submitted.row)
  const { tranche } = submitted.row.taskRows[0]!
  const run = runs.find(({ submission }) => submission.tag.includes(tranche!))!
  if (kind !== 'cancel') run.disconnect()
  await (kind === 'lose' ? run.kill() : succeeded(slurm(session, 'scancel', submitted.id)))
  resume(submitted)
}

function endingsOf({ job, row, shown }: Submitted): Ending[] {
  return Array.from({ length: job.tasks }, (_, at): Ending => {
    const states = [...(shown.get(at + 1) ?? [])]
    if (states.length !== 1)
      throw new Error(`sacct shows task ${at + 1} of job ${job.id} as [${states.join(', then ')}]`)
    const known = row.taskRows.find(({ task }) => job.tasks === 1 || task === at + 1)
    const kindOf = (state: string): Ending['kind'] => {
      if (state === 'COMPLETED 0:0') return 'completed'
      if (known?.startedEpochMs === undefined) return 'not run'
      if (String(known.reason) === 'invalid_run') return 'invalid'
      if (state === rejectedState) return 'not applied'
      return state === `FAILED ${job.exitCode}:0` ? 'own failure' : 'stopped'
    }
    return { job: job.id, task: at + 1, kind: kindOf(states[0]!) }
  })
}

function readFiles(home: string): { readonly tree: Tree; readonly output: string } {
  const all = [...readTree(home)]
  return {
    tree: new Map(all.filter(([path]) => !outputName.test(path))),
    output: contentsOf(new Map(all.filter(([path]) => outputName.test(path)))).join(''),
  }
}
