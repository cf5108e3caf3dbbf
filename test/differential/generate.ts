// Generates a basic case from a seed: a single job, an array or a chain, and what disturbs it.

import { dirname } from 'node:path'
import { seededRandom } from '../sim/random.ts'
import { resultLimits, sh, type Case, type Edit, type Job, type Operation } from './case.ts'
import type { Entry } from './tree.ts'
import { createZone, existing, newPath, remove, zoneCommand, type Zone } from './zone.ts'

/** An operation, and the contents of the input files that it needs. */
export interface Draft extends Omit<Operation, 'id'> {
  readonly needs?: Readonly<Record<string, string>>
}

/** The number of tasks of each job. */
const shapes = [[2], [2], [2], [2], [3], [1, 1], [1, 1], [1, 1], [1, 1, 1], [2, 1], [1, 2]]
const editKinds: readonly Edit['kind'][] = ['write', 'write', 'append', 'delete', 'chmod', 'link']
export const ignoring = { '.gridnodeignore': '*.gz\ndone/\n' }
export const beside = { '../side/old': 'input beside\n' }

export function generateCase(seed: number): Case {
  const random = seededRandom(seed, 'case')
  const some = <T>(min: number, max: number, create: () => T): T[] =>
    Array.from({ length: random.between(min, max) }, create)
  let count = 10
  const next = (): number => count++
  const files = new Map<string, Entry>()
  const shape = random.bernoulli(720) ? [1] : random.pick(shapes)
  const newZone = (): Zone => {
    const zone = createZone(random, next, random.between(2, Math.max(...shape) > 1 ? 3 : 7))
    for (const [path, entry] of zone.entries) files.set(path, entry)
    return zone
  }
  const zones: Zone[] = []
  const editable: string[] = []
  let mayBeFull = false
  const jobs = shape.map((tasks, at): Job => {
    while (zones.length < tasks) zones.push(newZone())
    const drafts = some(1, 5, (): Draft => {
      const index = random.int(tasks > 1 ? tasks : zones.length)
      return { command: zoneCommand(zones[index]!), ...(tasks > 1 && { task: index + 1 }) }
    })
    editable.push(existing(zones[0]!, 'file'), newPath(zones[0]!))
    if (tasks > 1) drafts.push(...some(1, 2, () => random.pick(sharedDrafts(`shared${next()}`))))
    const last = random.bernoulli(350) ? random.pick(lastDrafts)(zones[0]!) : undefined
    if (last) drafts.push({ ...last, ...(tasks > 1 && { task: 1 }) })
    // The zone does not track what such an operation does.
    if (at + 1 < shape.length && (last || mayBeFull)) zones.length = 0
    // Later jobs inherit a full tree, so their results exceed the limit too.
    mayBeFull ||= last?.obstacle === 'limit'
    for (const { needs = {} } of drafts) addInputs(files, needs)
    const operations = drafts.map(({ needs: _, ...draft }) => ({ ...draft, id: next() }))
    const after = at > 0 ? ({ job: at, kind: 'afterany' } as const) : undefined
    return { id: at + 1, after, tasks, operations, exitCode: random.bernoulli(80) ? 3 : 0 }
  })
  const paths = [...files.keys(), ...editable].filter((path) => isEditable(files, path))
  const path = random.pick(paths)
  const edit = { path, kind: files.has(path) ? random.pick(editKinds) : 'write' } as const
  const cleaner = {
    when: random.pick(['queued', 'running'] as const),
    by: random.pick(['access', 'modification'] as const),
  }
  const interruptions = some(1, 2, () => ({
    kind: random.pick(['kill', 'kill', 'full disk'] as const),
    write: random.between(1, 30 * shape.reduce((sum, tasks) => sum + tasks)),
  }))
  return {
    files,
    jobs,
    steps: jobs.map(({ id }) => ({ kind: 'start', job: id })),
    mode: 'no agent',
    isLiteral: random.bernoulli(250),
    isStepwise: random.bernoulli(300),
    edits: random.bernoulli(200) ? [edit] : [],
    cleaner: random.bernoulli(40) ? cleaner : undefined,
    interruptions: random.bernoulli(150) ? interruptions : [],
    hasBatchView: random.bernoulli(files.has('../side') ? 400 : 10),
  }
}

/** Yields the seeds from `first` on whose cases are selected. */
export function* seedsWhere(
  first: number,
  isSelected: (one: Case) => boolean,
): Generator<number, never> {
  for (let seed = first; ; seed++) if (isSelected(generateCase(seed))) yield seed
}

export function addInputs(
  files: Map<string, Entry>,
  needs: Readonly<Record<string, string>>,
): void {
  for (const [path, content] of Object.entries(needs)) {
    if (path.includes('/')) files.set(dirname(path), { kind: 'directory', mode: 0o755 })
    files.set(path, { kind: 'file', content, mode: 0o644 })
  }
}

function isEditable(files: ReadonlyMap<string, Entry>, path: string): boolean {
  if (path in ignoring) return false
  if (files.has(path)) return files.get(path)!.kind === 'file'
  return dirname(path) === '.' || files.get(dirname(path))?.kind === 'directory'
}

/** Operations of all tasks of an array on one path. */
function sharedDrafts(path: string): readonly Draft[] {
  const needs = { [path]: `head of ${path}\n` }
  const row = 'echo row $SLURM_ARRAY_TASK_ID'
  const [word, obstacle] = [sh`${path}`, 'shared' as const]
  return [
    { needs, command: `cat ${word} >${word}.$SLURM_ARRAY_TASK_ID` },
    { needs, command: `rm -f ${word}` },
    { needs, command: `printf 'head of %s\\n1\\n2\\n' ${word} >${word}` },
    { needs, command: `printf 'head of %s\\n1\\n2\\n' ${word} | dd status=none of=${word}` },
    { command: `mkdir -p ${word}; ${row} >${word}/$SLURM_ARRAY_TASK_ID` },
    { obstacle, needs, command: `${row} >>${path}` },
    { obstacle, command: `${row} >>${path}` },
    { obstacle, needs, command: `${row} >>${word}` },
    { obstacle, needs, command: `echo same row >>${path}` },
    { obstacle, command: `[ -f ${path} ] || echo head >${path}; ${row} >>${path}` },
    { obstacle, command: `[ -f ${path} ] || echo once >>${path}` },
    { obstacle, needs, command: `rm -f ${path}; ${row} >>${path}` },
    { obstacle, command: `rm -f ${path}; ${row} >>${path}` },
    { obstacle, needs, command: `${row} >${word}` },
    { obstacle, needs: { [path]: '' }, command: `${row} | dd status=none of=${word}` },
    {
      obstacle,
      command: `mkdir -p ${word}; ${row} >${word}/all; ${row} >${word}/$SLURM_ARRAY_TASK_ID`,
    },
    { obstacle, needs: { [path]: '0\n' }, command: `read n <${word}; echo "$n+1" >${word}` },
    { obstacle, command: `mkdir ${word} && ${row} >${word}/$SLURM_ARRAY_TASK_ID` },
  ]
}

/** Operations after which no job uses the zone. */
const lastDrafts: readonly ((zone: Zone) => Draft)[] = [
  outside,
  outside,
  outside,
  (zone) => {
    const path = zone.random.pick(['out%.gz', 'done/out%']).replace('%', `${zone.next()}`)
    return { obstacle: 'ignored', needs: ignoring, command: produce(zone, path) }
  },
  (zone) => {
    const name = zone.random.pick(['s\r.fq', 'caf\xe9.', 'back\\slash', 'two\nlines', 'tab\t.'])
    const path = `${name}${zone.next()}${zone.random.pick(['', '', '/inner'])}`
    return { obstacle: 'name', command: produce(zone, path) }
  },
  aboveLimit,
  (zone) => {
    const path = existing(zone, 'file', 'directory')
    return {
      obstacle: 'mode',
      command: sh`chmod ${zone.random.pick([0, 200, 555, 644])} -- ${path}`,
    }
  },
  (zone) => {
    const path = `seen${zone.next()}`
    const read = zone.random.pick([
      sh`cat ${'../side/old'}`,
      sh`echo ${'../side'}/*`,
      sh`cat ${'old.gz'}`,
    ])
    return {
      needs: { ...beside, ...ignoring, 'old.gz': 'input ignored\n' },
      obstacle: 'unsent',
      command: `${read} >${sh`${path}`}`,
    }
  },
  (zone) => ({
    command: zone.random.pick([
      sh`ln -- ${existing(zone, 'file')} ${newPath(zone)}`,
      sh`ln -sT -- "$PWD"/${existing(zone, 'file', 'directory')} ${newPath(zone)}`,
    ]),
  }),
]

function outside(zone: Zone): Draft {
  const path = zone.random
    .pick([
      '../out%',
      '../results/out%',
      '../side/out%',
      '../side/old',
      '../../out%',
      '../../.out%',
    ])
    .replace('%', `${zone.next()}`)
  return { obstacle: 'outside', needs: beside, command: produce(zone, path) }
}

function aboveLimit(zone: Zone): Draft {
  const [input, path] = [existing(zone, 'file'), `frames${zone.next()}`]
  const sizeBytes = resultLimits.bytes + 1
  const command = zone.random.pick([
    sh`truncate -s ${sizeBytes} -- ${input}`,
    sh`truncate -s ${sizeBytes} ${path}`,
    sh`cat -- ${input} >${path}; truncate -s ${sizeBytes} ${path}; rm -f -- ${input}`,
    sh`mkdir ${path}; for n in $(seq ${resultLimits.files}); do true >${path}/$n; done`,
  ])
  return { obstacle: 'limit', command }
}

/** Writes, appends or moves a file to this path. */
function produce(zone: Zone, path: string): string {
  const parent = dirname(path) === '.' ? '' : sh`mkdir -p ${dirname(path)} && `
  if (zone.random.bernoulli(500)) {
    return parent + sh`mv -fT -- ${remove(zone, existing(zone, 'file'))} ${path}`
  }
  return `${parent}echo write ${zone.next()} ${zone.random.pick(['>', '>', '>>'])}${sh`${path}`}`
}
