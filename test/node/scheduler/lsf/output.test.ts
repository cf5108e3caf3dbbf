// Tests the parsers of LSF's output (test/fixtures/lsf), and the arguments of its commands.

import type { BatchCommand, BatchRow } from '../../../../node/scheduler/batch/dialect.ts'
import { batchShell } from '../../../../node/scheduler/batch/shell.ts'
import type { Submission } from '../../../../node/scheduler/driver.ts'
import { lsfDialect, submitArguments } from '../../../../node/scheduler/lsf/driver.ts'
import { parseJobs, rowOf } from '../../../../node/scheduler/lsf/job-blocks.ts'
import {
  hostsOf,
  parseBytes,
  parseHosts,
  parseMemory,
  parseQueues,
  parseSubmitted,
  queueCapacity,
  refusalOf,
} from '../../../../node/scheduler/lsf/output.ts'
import { fixture, messages } from '../../../fixtures/said.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('LSF output')
const tagOf = (digits: string): string => digits.padStart(16, '0')

const now = Date.parse('2027-01-01T00:00Z')
const rowsOf = (text: string): BatchRow[] => parseJobs(text, now).map((job) => rowOf(job, '', now))

function endOf(reason: string): string | undefined {
  return rowsOf(`Job <1>, User <a>\nFri Nov 20 18:00:04: Completed <exit>; ${reason}.\n`)[0]?.phase
}

function short(rows: readonly BatchRow[] | undefined): unknown[] {
  return (rows ?? []).map(({ jobId, positions, phase, exitCode }) => [
    jobId,
    positions?.join() ?? 'all',
    phase,
    exitCode,
  ])
}

t('parses jobs and array elements', () => {
  const rows = rowsOf(fixture('lsf', 'bjobs-10.1.txt'))
  assert.equal(short(rows), [
    ['50', 'all', 'running', undefined],
    ['51', '0', 'exited', 0],
    ['51', '1', 'exited', 7],
    ['51', '2', 'queued', undefined],
    ['51', '3', 'held', undefined],
    ['52', 'all', 'walltime', 140],
    ['53', 'all', 'memory', 137],
    ['54', 'all', 'cancelled', 130],
    ['55', 'all', 'lost', undefined],
    ['56', 'all', 'suspended', undefined],
    ['57', 'all', 'running', undefined],
    ['58', 'all', 'cancelled', undefined],
  ])
  assert.equal([rows?.[1]?.cpuMs, rows?.[1]?.memoryBytesPeak], [100, Math.round(5.2 * 2 ** 20)])
  assert.match(rows?.[3]?.reason ?? '', /Job slots/)
})

t('maps termination reasons to task outcomes', () => {
  const ends = [
    'TERM_RUNLIMIT: x',
    'TERM_MEMLIMIT: x',
    'TERM_OWNER: x',
    'TERM_PREEMPT: x',
    'TERM_LOAD: x',
    'TERM_UNKNOWN: x',
    'TERM_EXTERNAL_SIGNAL: x',
    'TERM_ZOMBIE: x',
    'TERM_WINDOW: x',
    'TERM_RC: x',
    'TERM_ADMIN: x',
    'TERM_FORCE_OWNER: x',
  ].map(endOf)
  assert.equal(ends, [
    'walltime',
    'memory',
    'cancelled',
    'lost',
    'lost',
    'exited',
    'exited',
    'lost',
    'lost',
    'lost',
    'lost',
    'cancelled',
  ])
})

t('parses job outcomes from the history', () => {
  assert.equal(short(rowsOf(fixture('lsf', 'bhist-10.1.txt'))), [
    ['60', 'all', 'exited', 0],
    ['61', '1', 'cancelled', undefined],
    ['62', 'all', 'walltime', 140],
  ])
  assert.equal(rowsOf('No matching job found'), [])
})

t('sums the cores and memory of usable hosts, and parses queue limits', () => {
  const hosts = parseHosts(fixture('lsf', 'bhosts-10.1.txt'))
  assert.equal(
    hosts?.map(({ usable, cores, coresBusy }) => [usable, cores, coresBusy]),
    [
      [true, 16, 3],
      [true, 8, 8],
      [false, 16, 0],
      [false, 0, 0],
    ],
  )
  const withGpus = parseHosts('HOST_NAME NGPUS NGPUS_ALLOC\na 4 1\nb - -\n')
  assert.equal(
    withGpus?.map(({ gpus, gpusBusy }) => [gpus, gpusBusy]),
    [
      [4, 1],
      [0, 0],
    ],
  )
  const memory = parseMemory(fixture('lsf', 'lshosts-10.1.txt'))
  assert.equal([...memory.values()], [64 * 2 ** 30, 2 ** 31, 0])
  const queues = parseQueues(fixture('lsf', 'bqueues-10.1.txt'))
  assert.equal(
    queues?.map(({ name, usable, walltimeSecondsMax, slotsWaiting, slotsRunning }) => [
      name,
      usable,
      walltimeSecondsMax,
      slotsWaiting,
      slotsRunning,
    ]),
    [
      ['normal', true, 86_400, 4, 10],
      ['long', true, 366 * 86_400, 0, 2],
      ['night', false, 1_800, 0, 0],
    ],
  )
  assert.equal(parseQueues('no queue'), undefined)
  assert.ok(queues?.[0])
  const { coresTotal, coresFree, coresPerNodeMax, memoryBytesPerNodeMax } = queueCapacity(
    queues[0],
    hostsOf(queues[0], hosts ?? [], new Map()),
    memory,
  )
  assert.equal(
    [coresTotal, coresFree, coresPerNodeMax, memoryBytesPerNodeMax],
    [24, 13, 16, 64 * 2 ** 30],
  )
})

/** The capacity of one queue on the hosts n1 to n4, which have 8 to 32 cores and 256 GiB. */
async function capacityWith(lines: string, bmgroup?: string) {
  const names = ['n1', 'n2', 'n3', 'n4']
  const outputs: Readonly<Record<string, string | undefined>> = {
    bhosts: ['HOST_NAME STATUS MAX', ...names.map((name, at) => `${name} ok ${8 * (at + 1)}`)].join(
      '\n',
    ),
    lshosts: ['HOST_NAME maxmem', ...names.map((name) => `${name} 256G`)].join('\n'),
    bqueues: `QUEUE: q\nPRIO NICE STATUS\n 30 0 Open:Active\n\n${lines}\n`,
    bmgroup,
  }
  const output = async ([program = '']: readonly string[]): Promise<string> =>
    outputs[program] ?? (await Promise.reject(new Error(`${program} is missing`)))
  const shell = { ...batchShell({}, {}, async () => ({ code: 0, stdout: '', stderr: '' })), output }
  const dialect = lsfDialect({ stateDirectory: '/', queue: 'q' })
  return await dialect.capacity(shell, new AbortController().signal)
}

t('a queue offers only the hosts and host groups in its HOSTS', async () => {
  const groups = 'GROUP_NAME    HOSTS     GROUP_ADMIN\nsmall   n1 n2  ( - )\nlarge   n4  ( n3 )\n'
  for (const [hosts, cores] of [
    ['all ', 80],
    ['n1 n3+2', 32],
    ['n1! others+1', 80],
    ['small/ large/+1', 56],
    ['all ~small/ ~n4', 24],
    ['none', 0],
  ] as const) {
    const { coresTotal, queues, reasons } = await capacityWith(`HOSTS:  ${hosts}`, groups)
    assert.equal([coresTotal, queues[0]?.coresTotal, reasons], [cores, cores, undefined], hosts)
  }
  const { coresTotal, reasons } = await capacityWith('HOSTS:  small/')
  assert.equal(
    [coresTotal, reasons],
    [80, ['bmgroup does not list small/, so all hosts are offered']],
  )
})

t('a queue offers no more than its maximum limits, and its defaults limit nothing', async () => {
  const defaults = 'DEFAULT LIMITS:\n MEMLIMIT\n    100 M\n\n'
  const never = 366 * 86_400
  for (const [limits, expected] of [
    [defaults, [32, 256, never]],
    [`${defaults}MAXIMUM LIMITS:\n CORELIMIT MEMLIMIT\n      0 M     250 G\n`, [32, 250, never]],
    [' MEMLIMIT SWAPLIMIT\n 2097152 K  8 G\n\n TASKLIMIT\n 1 2 12\n', [12, 2, never]],
    [' CPULIMIT RUNLIMIT\n 20.0 min of x86_64  30.0 min of x86_64\n', [32, 256, 1_800]],
    [' RUNLIMIT  PROCLIMIT\n 60.0 min  1 2 6\n', [6, 256, 3_600]],
    [' PROCLIMIT\n 4\n', [4, 256, never]],
  ] as const) {
    const [queue] = (await capacityWith(`${limits}\nUSERS: all\nHOSTS:  all`)).queues
    const { coresPerNodeMax, memoryBytesPerNodeMax, walltimeSecondsMax } = queue!
    const seen = [coresPerNodeMax, memoryBytesPerNodeMax / 2 ** 30, walltimeSecondsMax]
    assert.equal(seen, [...expected], limits)
  }
})

t('parses job ids and sizes', () => {
  assert.equal(
    [
      'Job <12> is submitted to default queue <normal>.',
      'Using project x\nJob <7> is submitted to',
      'Job not submitted.',
    ].map(parseSubmitted),
    ['12', '7', undefined],
  )
  assert.equal(['3 Mbytes', '64G', '2048M', '5 Kbytes', '-'].map(parseBytes), [
    3 * 2 ** 20,
    64 * 2 ** 30,
    2 ** 31,
    5_120,
    0,
  ])
})

t('distinguishes a rejection by bsub from an unreachable LSF daemon', () => {
  // volclava's response to -rn.
  assert.equal(refusalOf('bsub: option cannot have an argument -- r')?.reason, 'refused')
  const reasons = [...messages('lsf', 'errors-10.1.txt')]
    .filter(([command]) => command.startsWith('bsub'))
    .map(([, words]) => refusalOf(words)?.reason)
  assert.equal(reasons, [
    'queueUnknown',
    'tooLarge',
    'tooLarge',
    'full',
    'refused',
    'refused',
    undefined,
  ])
})

function submission(changes: Partial<Submission> = {}): Submission {
  return {
    tag: tagOf('ab'),
    jobName: "o'brien",
    command: ['true'],
    environment: {},
    tasks: [{ taskIndex: 0, directory: '/data/0' }],
    resources: { coresPerTask: 2, memoryBytesPerTask: 1_500_000, walltimeSeconds: 61 },
    ...changes,
  }
}

const script = { text: '', path: "/data/it's 0/x.sh" }
const config = { stateDirectory: '/s' }

t('requests the walltime in minutes, slots on one host, and memory with a unit', () => {
  const words = submitArguments(submission(), script, config)
  const at = (name: string): string | undefined => words[words.indexOf(name) + 1]
  assert.equal(
    [at('-W'), at('-n'), at('-R'), at('-M'), at('-J')],
    ['2', '2', 'rusage[mem=2MB] span[hosts=1]', '2MB', `gn-${tagOf('ab')}`],
  )
  assert.equal(words.at(-1), "/bin/sh '/data/it'\\''s 0/x.sh'")
  const tasks = [3, 4, 9].map((taskIndex) => ({ taskIndex, directory: `/data/${taskIndex}` }))
  const array = submitArguments(submission({ tasks, queue: 'short' }), script, config)
  assert.ok(array.includes(`gn-${tagOf('ab')}[1-3]`) && array.includes('short'))
  const perSlot = submitArguments(submission(), script, { ...config, memoryPerSlot: true })
  assert.ok(perSlot.includes('rusage[mem=1MB] span[hosts=1]'))
})

t("a job's charge account replaces the configured bsub -P project", () => {
  const words = submitArguments(submission({ chargeAccount: 'physics' }), script, {
    ...config,
    extraArguments: ['-P', 'grid', '-x'],
  })
  assert.equal(words.slice(-4, -1), ['-x', '-P', 'physics'])
  assert.ok(!words.includes('grid'))
})

t('builds bsub options for heterogeneous nodes, GPUs and licenses', () => {
  const resources = {
    coresPerTask: 16,
    memoryBytesPerTask: 2 ** 32,
    walltimeSeconds: 60,
    chunks: [
      { nodes: 2, coresPerNode: 4, memoryBytesPerNode: 2 ** 30, gpusPerNode: 2 },
      { nodes: 1, coresPerNode: 8, memoryBytesPerNode: 2 ** 31, gpusPerNode: 0 },
    ],
    licences: [{ name: 'matlab', count: 2 }],
  }
  const words = submitArguments(submission({ resources }), script, config).join(' ')
  assert.match(words, /-n 16 -R 8\*\{rusage\[mem=1024MB:matlab=2\] span\[ptile=4\]\}\+8\*\{rusage/)
  assert.match(words, /-gpu num=2 -W 1/)
})

t('offers the capacity of the default queues, and reports a license that LSF lacks', async () => {
  const said: Readonly<Record<string, string>> = {
    bhosts: 'bhosts-10.1.txt',
    bqueues: 'bqueues-10.1.txt',
    lshosts: 'lshosts-10.1.txt',
  }
  const shell = (code: number, stdout: string) => ({
    ...batchShell({}, {}),
    output: async ([program = '']: readonly string[]) => fixture('lsf', said[program] ?? ''),
    run: async ({ argv }: BatchCommand) => ({
      code: argv[0] === 'bhosts' ? code : 0,
      stdout,
      stderr: '',
    }),
  })
  const offered = async (code: number, stdout: string, queue = {}): Promise<unknown[]> => {
    const dialect = lsfDialect({ ...config, ...queue, licences: ['matlab', 'nosuch'] })
    const { queues, licences, reasons } = await dialect.capacity(
      shell(code, stdout),
      new AbortController().signal,
    )
    return [queues.map(({ name }) => name), licences?.map(({ count }) => count), reasons]
  }
  const resources = 'RESOURCE TOTAL RESERVED LOCATION\nmatlab 10.0 0.0 hostA\n'
  assert.equal(await offered(0, resources), [
    ['normal'],
    [10, 0],
    ['LSF has no shared resource nosuch; these licenses are counted as 0'],
  ])
  assert.equal(await offered(255, '', { queue: 'long' }), [
    ['long'],
    [0, 0],
    ['LSF has no shared resource matlab, nosuch; these licenses are counted as 0'],
  ])
})

t('numbers array indexes from 1', () => {
  const dialect = lsfDialect(config)
  const target = { tag: tagOf('1'), jobId: '12', tasks: 9, resources: submission().resources }
  assert.equal(dialect.cancel({ ...target, positions: [0, 1, 2, 7] })[0]?.argv, [
    'bkill',
    '12[1-3,8]',
  ])
  assert.equal(dialect.control({ kind: 'suspend' }, { ...target, positions: 'all' })[0]?.argv, [
    'bstop',
    '12[1-9]',
  ])
})
