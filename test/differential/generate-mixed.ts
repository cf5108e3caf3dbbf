// Generates any case from a seed: a basic one, a pipeline, or concurrent jobs in one directory with
// the order of their steps.

import { seededRandom, type Random } from '../sim/random.ts'
import type { Case, Job, Step } from './case.ts'
import { addInputs, generateCase } from './generate.ts'
import {
  contending,
  independent,
  input,
  pipeline,
  resubmission,
  skew,
  type Pattern,
} from './patterns.ts'
import type { Entry } from './tree.ts'
import { createZone, zoneCommand } from './zone.ts'

type Outline = Omit<Job, 'operations'>
type Named = readonly [name: string, pattern: Pattern]

/** For each job: L for a local one, D for one that depends on the first, or the number of its tasks. */
const shapes = [
  '1L',
  '1L',
  '1L',
  '1L',
  '1L',
  '1LL',
  '1LL',
  '11',
  '11',
  '11L',
  '2',
  '2L',
  '1DL',
  '1D1',
]
const incidents: readonly (readonly Step['kind'][])[] = [
  ['watch', 'finish'],
  ['watch', 'lose', 'finish'],
  ['watch', 'abandon'],
  ['watch', 'cancel'],
  ['cancel'],
]

export function generateMixed(seed: number): Case {
  const random = seededRandom(seed, 'mixed')
  const mode = random.bernoulli(100) ? 'home' : random.bernoulli(300) ? 'agent' : 'no agent'
  const kind = random.pick(['afterok', 'afterok', 'afterany'] as const)
  const basic = generateCase(seed)
  const plain = { ...basic, mode, edits: [], cleaner: undefined } as const
  if (seed % 5 === 0) return { ...plain, ...inOneZone(random, mode) }
  if (random.bernoulli(450)) {
    const jobs = basic.jobs.map((job) => ({ ...job, after: job.after && { ...job.after, kind } }))
    return { ...basic, jobs, mode }
  }
  const isPipeline = random.bernoulli(50)
  const outlines = Array.from(isPipeline ? '1D' : random.pick(shapes), (letter, at): Outline => ({
    id: at + 1,
    tasks: Number(letter) || 1,
    exitCode: random.bernoulli(40) ? 3 : 0,
    isLocal: letter === 'L',
    after: letter === 'D' ? { job: 1, kind } : undefined,
  }))
  const incident =
    outlines[0]!.tasks === 1 && random.bernoulli(200) ? random.pick(incidents) : undefined
  const patterns: readonly Named[] = isPipeline
    ? [['pipeline', pipeline]]
    : incident && random.bernoulli(400)
      ? [['resubmission', resubmission]]
      : patternsOf(random, mode !== 'home' && !outlines.some(({ isLocal }) => isLocal))
  return {
    ...plain,
    ...jobsOf(random, { outlines, patterns, mode }),
    steps: stepsOf(random, outlines, incident),
  }
}

/** Two jobs perform arbitrary operations on the same few entries. */
function inOneZone(random: Random, mode: Case['mode']): Pick<Case, 'files' | 'jobs' | 'steps'> {
  let count = 10
  const zone = createZone(random, () => count++, random.between(1, 3))
  const hasLocal = random.bernoulli(600)
  // More operations would allow write skew; see "Limits" in README.md.
  const operationsMax = hasLocal || mode === 'home' ? 1 : 3
  const jobs = [1, 2].map((id): Job => {
    const own = { ...zone, entries: new Map(zone.entries) }
    const operations = Array.from({ length: random.between(1, operationsMax) }, () => ({
      command: zoneCommand(own),
      id: zone.next(),
      obstacle: 'shared' as const,
      pattern: 'zone',
    }))
    return { id, tasks: 1, exitCode: 0, isLocal: hasLocal && id === 2, operations }
  })
  const starts = jobs.map(({ id }): Step => ({ kind: 'start', job: id }))
  return { files: zone.entries, jobs, steps: [...starts, { kind: 'finish', job: 2 }] }
}

/** @param isRecorded whether all jobs run in a copy; see "Limits" in README.md */
function patternsOf(random: Random, isRecorded: boolean): Named[] {
  if (random.bernoulli(60)) return [['input', input]]
  const all = Object.entries<Pattern>(
    random.bernoulli(250)
      ? independent
      : { ...independent, ...contending, ...(isRecorded && { input, skew }) },
  )
  return [...new Set([random.pick(all), ...(random.bernoulli(400) ? [random.pick(all)] : [])])]
}

function jobsOf(
  random: Random,
  {
    outlines,
    patterns,
    mode,
  }: { outlines: readonly Outline[]; patterns: readonly Named[]; mode: Case['mode'] },
): Pick<Case, 'files' | 'jobs'> {
  let count = 10
  const next = (): number => count++
  const files = new Map<string, Entry>()
  const total = outlines.reduce((sum, { tasks }) => sum + tasks, 0)
  const uses = patterns.map(([name, pattern], at) => ({
    name,
    draftFor: pattern({ random, total, path: ['table', 'state'][at]! }),
  }))
  const isOnlyLocal = mode !== 'home' && outlines.filter(({ isLocal }) => isLocal).length === 1
  const jobs = outlines.map((outline, at): Job => {
    const { id, tasks, isLocal = false } = outline
    const who = tasks > 1 ? `${id}$SLURM_ARRAY_TASK_ID` : `${id}`
    const mayHoldLock = isLocal && isOnlyLocal && random.bernoulli(500)
    const drafts = uses.map(({ name, draftFor }) => ({
      ...draftFor({ at, who, isLocal, mayHoldLock }),
      pattern: name,
    }))
    for (const { needs = {} } of drafts) addInputs(files, needs)
    const operations: Job['operations'][number][] = drafts.map(
      ({ needs: _, opening: __, ...draft }) => ({ ...draft, id: next() }),
    )
    if (tasks === 1 && random.bernoulli(400)) {
      const zone = createZone(random, next, 2)
      for (const [path, entry] of zone.entries) files.set(path, entry)
      operations.push({ command: zoneCommand(zone), id: next() })
    }
    const openings = drafts.flatMap(({ opening }) => opening ?? [])
    if (openings.length === 0) return { ...outline, operations }
    const command = openings.map((one) => one.command).join('; ')
    return { ...outline, operations, opening: { ...openings.find(({ lock }) => lock), command } }
  })
  return { files, jobs }
}

/** Interleaves the steps of the jobs, so that most of them overlap. The incident is the first job's. */
function stepsOf(
  random: Random,
  outlines: readonly Outline[],
  incident: readonly Step['kind'][] | undefined,
): Step[] {
  const left = outlines.map((job, at) => {
    const end: Step['kind'][] = job.isLocal || random.bernoulli(600) ? ['finish'] : []
    return { job, kinds: ['start' as const, ...((at === 0 && incident) || end)] }
  })
  const steps: Step[] = []
  for (;;) {
    const ready = left.filter(
      ({ job: { after }, kinds }) =>
        kinds.length > 0 && (!after || steps.some(({ job }) => job === after.job)),
    )
    if (ready.length === 0) return steps
    const starting = ready.filter(({ kinds }) => kinds[0] === 'start' || kinds[0] === 'watch')
    const { job, kinds } = random.pick(
      starting.length > 0 && random.bernoulli(800) ? starting : ready,
    )
    steps.push({ kind: kinds.shift()!, job: job.id })
  }
}
