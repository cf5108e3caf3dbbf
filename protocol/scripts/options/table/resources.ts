// The job options that name a job and state what its tasks need.

import { ok, type Outcome } from '../../../base/outcome.ts'
import { formatRanges, rangesSize } from '../../../base/ranges.ts'
import { divUp, formatDuration, parseBytes, plural } from '../../../base/units.ts'
import { isUrl, readEach, readImage, withoutQuery } from '../data-options.ts'
import { readLicenses } from '../dependency-syntax.ts'
import {
  badValue,
  coresMax,
  dataOption,
  integerIn,
  memoryMibMax,
  readArray,
  readCount,
  readName,
  readProject,
  readQueue,
  readSeconds,
  type ArrayOption,
  type BadValue,
  type JobOptions,
  type Read,
} from '../job-options.ts'
import { nodesMax } from '../node-layout.ts'
import { readSlurmTime } from '../quantities.ts'
import { needsClient, option, secondsText, type OptionAlias } from './entry.ts'

/** Slurm-style spellings, accepted on the command line and in `#GRID` lines. */
export const slurmAliases = {
  cpus: { name: 'cpus' },
  mem: {
    name: 'mem',
    note: 'a number without a unit means MiB',
    convert: (text) => ok(/^0*[1-9][0-9]*$/.test(text) ? `${text}MiB` : text),
  },
  time: {
    name: 'time',
    convert: convertTime,
    note: "also accepts Slurm's formats: MINUTES, M:S, H:M:S, D-H, D-H:M and D-H:M:S",
  },
} as const satisfies Record<string, OptionAlias>

export const resourceOptions = {
  name: option('name', {
    read: readName,
    format: String,
    native: ['translated'],
    api: 'one',
    stored: { field: 'name', text: ({ name }) => name },
    alter: { name: 'rename', change: (name) => ({ name }) },
  }),
  array: option('array', {
    read: readArray,
    format: arrayText,
    row: 'tasks',
    native: ['translated'],
    api: 'one',
    stored: {
      field: 'tasks',
      text: ({ array, tasks, tasks_at_once: max }) =>
        array === 0 ? '' : `${tasks}${max > 0 ? `%${max}` : ''}`,
    },
    alter: null,
  }),
  each: option('each', {
    read: (text) => dataOption(text, readEach, (each) => ({ each })),
    format: String,
    native: [],
    api: { instead: needsClient },
    stored: null,
    alter: null,
  }),
  image: option('image', {
    read: (text) => dataOption(text, readImage, (image) => ({ image })),
    format: (image) => (isUrl(image) ? withoutQuery(image) : image),
    native: ['host'],
    api: { instead: needsClient },
    stored: null,
    alter: null,
  }),
  // The layout has its own rows in explain-rows.ts, and resubmission.ts derives it from the chunks.
  nodes: option('nodes', {
    read: (text) => readCount(text, nodesMax, (nodes) => ({ nodes })),
    format: null,
    native: [],
    api: 'one',
    stored: null,
    alter: null,
  }),
  'ntasks-per-node': option('processesPerNode', {
    read: (text) => readCount(text, coresMax, (processesPerNode) => ({ processesPerNode })),
    format: String,
    row: 'processes per node',
    native: [],
    api: 'one',
    stored: null,
    alter: null,
  }),
  cores: option('cores', {
    aliases: [slurmAliases.cpus],
    read: readCores,
    format: String,
    native: ['translated'],
    api: 'one',
    stored: { field: 'cores', text: ({ cores }) => String(cores) },
    alter: null,
  }),
  memory: option('memoryMib', {
    aliases: [slurmAliases.mem],
    read: readMemory,
    format: mib,
    native: ['translated'],
    api: 'one',
    stored: { field: 'memory_mib', text: (job) => `${job.memory_mib}MiB` },
    alter: null,
  }),
  gpus: option('gpus', {
    read: (text) => readCount(text, coresMax, (gpus) => ({ gpus })),
    format: (gpus) => (gpus > 0 ? String(gpus) : undefined),
    row: 'GPUs',
    native: ['translated'],
    api: 'one',
    stored: { field: 'gpus', text: ({ gpus = 0 }) => String(gpus) },
    alter: null,
  }),
  walltime: option('walltimeSeconds', {
    aliases: [slurmAliases.time],
    read: readWalltime,
    format: formatDuration,
    native: ['translated'],
    api: 'one',
    stored: { field: 'walltime_seconds', text: (job) => secondsText(job.walltime_seconds) },
    alter: { change: (walltime_seconds) => ({ walltime_seconds }) },
  }),
  licences: option('licences', {
    shownAs: 'licenses',
    read: readLicenses,
    format: (licences) => licenseTexts(licences).join(', '),
    native: ['translated'],
    api: 'one',
    stored: { field: 'licences', text: ({ licences = [] }) => licenseTexts(licences).join(',') },
    alter: null,
  }),
  queue: option('queue', {
    read: readQueue,
    format: String,
    native: ['translated'],
    api: 'one',
    stored: { field: 'queue', text: ({ queue = '' }) => queue },
    alter: { name: 'to-queue', change: (queue) => ({ queue }) },
  }),
  project: option('project', {
    read: readProject,
    format: String,
    native: ['translated'],
    api: 'one',
    stored: { field: 'project', text: ({ project = '' }) => project },
    alter: null,
  }),
}

function readCores(text: string): Read {
  const cores = integerIn(text, { min: 1, max: coresMax })
  return cores === undefined
    ? badValue(`a number of cores from 1 to ${coresMax}`, text)
    : ok({ cores })
}

function readMemory(text: string): Read {
  const bytes = parseBytes(text)
  const memoryMib = bytes === undefined ? 0 : divUp(bytes, 2 ** 20)
  if (memoryMib >= 1 && memoryMib <= memoryMibMax) return ok({ memoryMib })
  return badValue('a size with a unit, such as 512MiB or 4GiB', text)
}

function readWalltime(text: string): Read {
  return readSeconds(text, (walltimeSeconds) => ({ walltimeSeconds }))
}

/** A value that `--walltime` accepts keeps its meaning, so the two options never disagree. */
function convertTime(text: string): Outcome<string, BadValue> {
  if (readWalltime(text).ok) return ok(text)
  const read = readSlurmTime(text)
  if (read.ok) return ok(`${read.value.walltimeSeconds! / 60}m`)
  return badValue(
    'a time limit such as 30 (minutes), 1:30:00, 2-12 (days-hours) or 2h, up to 366d',
    text,
  )
}

function arrayText({ tasks, atOnce }: ArrayOption): string {
  const list = formatRanges(tasks)
  const shown = list.length > 60 ? `${list.slice(0, 57)}...` : list
  const limit = atOnce > 0 ? `, at most ${atOnce} concurrently` : ''
  return `${shown} (${plural(rangesSize(tasks), 'task')}${limit})`
}

function licenseTexts(licences: NonNullable<JobOptions['licences']>): string[] {
  return licences.map(({ name, count }) => `${name}:${count}`)
}

export function mib(count: number): string {
  return count % 1_024 === 0 ? `${count / 1_024} GiB` : `${count} MiB`
}
