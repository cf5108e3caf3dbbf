// Tests the parsers of the output of OpenPBS and Torque (test/fixtures/openpbs,
// test/fixtures/torque), and the arguments of their commands.

import type { BatchRow } from '../../../../node/scheduler/batch/dialect.ts'
import { batchShell } from '../../../../node/scheduler/batch/shell.ts'
import type { Submission } from '../../../../node/scheduler/driver.ts'
import {
  pbsCapacity,
  pbsDialect,
  submitArguments as pbsArguments,
} from '../../../../node/scheduler/pbs/driver.ts'
import {
  exitOf,
  parseBytes,
  parseId,
  parseIndexes,
  parsePbsJson,
  parseSeconds,
  pbsQueues,
  pbsRefusal,
  pbsRows,
  queueCapacity,
  resourceAt,
  textAt,
} from '../../../../node/scheduler/pbs/output.ts'
import {
  parseData,
  torqueNodes,
  torqueQueues,
  torqueRows,
} from '../../../../node/scheduler/pbs/torque-output.ts'
import {
  submitArguments as torqueArguments,
  supportsIdleLimit,
  torqueDialect,
} from '../../../../node/scheduler/pbs/torque.ts'
import { pbsNodes } from '../../../../node/scheduler/pbs/vnodes.ts'
import { fixture, messages } from '../../../fixtures/said.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('PBS and Torque output')
const tagOf = (digits: string): string => digits.padStart(16, '0')

function short(rows: readonly BatchRow[] | undefined): unknown[] {
  return (rows ?? []).map(({ jobId, positions, phase, exitCode }) => [
    jobId,
    positions?.join() ?? 'all',
    phase,
    exitCode,
  ])
}

t('a job that PBS could not start is lost, and its reason names the home directory', () => {
  const rows = pbsRows(parsePbsJson(fixture('openpbs', 'qstat-no-home-23.06.json'), 'Jobs')!)!
  assert.equal(short(rows), [['0', 'all', 'lost', undefined]])
  assert.match(rows[0]!.reason, 'home directory')
})

t('a requeued job is pending, although it has an exit status and an end time', () => {
  const [row] = pbsRows(parsePbsJson(fixture('openpbs', 'qstat-requeued-23.06.json'), 'Jobs')!)!
  assert.equal([row?.phase, row?.exitCode, row?.endEpochMs], ['queued', undefined, 0])
})

t('parses the jobs, arrays and subjobs of OpenPBS, and ignores foreign jobs', () => {
  const jobs = parsePbsJson(fixture('openpbs', 'qstat-23.06.json'), 'Jobs')
  const rows = jobs && pbsRows(jobs)
  assert.equal(short(rows), [
    ['20', 'all', 'running', undefined],
    ['21', '7,8', 'queued', 0],
    ['21', '0', 'exited', 7],
    ['21', '1', 'cancelled', 0],
    ['21', '2', 'running', undefined],
    ['21', '3', 'suspended', undefined],
    ['21', '4', 'running', undefined],
    ['21', '6', 'running', undefined],
    ['21', '7', 'queued', 0],
    ['21', '8', 'queued', 0],
    ['22', 'all', 'held', undefined],
  ])
  assert.equal(rows?.[0]?.startEpochMs, Date.UTC(2026, 11, 23, 13, 13, 55))
  assert.equal(
    [rows?.[2]?.tag, rows?.[2]?.endEpochMs],
    [tagOf('21'), Date.UTC(2026, 11, 23, 13, 13, 57)],
  )
})

t("does not apply an array's exit status to a subjob that has no record", () => {
  // Subjob 0 exited with 7, subjob 1 was cancelled while running, and subjob 5 before it started.
  const jobs = parsePbsJson(fixture('openpbs', 'qstat-no-history-23.06.json'), 'Jobs')
  const ended = (jobs ?? []).filter(({ attributes }) => attributes.get('job_state') === 'X')
  assert.equal(
    ended.map(({ id }) => id),
    ['21[0].head', '21[1].head', '21[5].head'],
  )
  assert.equal(pbsRows(ended), [])
})

t("parses job outcomes from the server's history", () => {
  const jobs = parsePbsJson(fixture('openpbs', 'qstat-x-23.06.json'), 'Jobs')
  const rows = jobs && pbsRows(jobs)
  assert.equal(short(rows), [
    ['30', 'all', 'exited', 0],
    ['31', '2', 'cancelled', 0],
    ['32', 'all', 'walltime', undefined],
    ['34', 'all', 'cancelled', 0],
    ['35', 'all', 'cancelled', undefined],
  ])
  assert.equal(
    [rows?.[0]?.startEpochMs, rows?.[0]?.endEpochMs],
    [Date.UTC(2026, 11, 23, 13, 15, 40), Date.UTC(2026, 11, 23, 13, 15, 42)],
  )
})

t('rejects unparsable output', () => {
  for (const text of ['', 'upgrade', '{', '[]', '{"Jobs":{}}', '{"pbs_version":"1","Jobs":[]}']) {
    assert.equal(parsePbsJson(text, 'Jobs'), undefined, text)
  }
  assert.equal(parsePbsJson('{"pbs_version":"1"}', 'Jobs'), [])
  const odd = `{"pbs_version":"1","Jobs":{"1.h":{"Job_Name":"gn-${tagOf('1')}","job_state":"?"}}}`
  assert.equal(pbsRows(parsePbsJson(odd, 'Jobs') ?? []), undefined)
})

t('parses the numbers, times, sizes and job ids of PBS', () => {
  assert.equal(['12.h', '12[].h', '12[3].h', '12', 'x.h', ''].map(parseId), [
    { number: '12', index: undefined, array: false },
    { number: '12', index: undefined, array: true },
    { number: '12', index: 3, array: true },
    { number: '12', index: undefined, array: false },
    undefined,
    undefined,
  ])
  assert.equal(['0-3,7', '1-7:3', '-', 'a', '1-'].map(parseIndexes), [
    [0, 1, 2, 3, 7],
    [1, 4, 7],
    [],
    null,
    null,
  ])
  assert.equal(['5', '01:05', '1:00:00', 'x'].map(parseSeconds), [5, 65, 3_600, undefined])
  assert.equal(['3kb', '2mb', '1gb', '8', '2w', 'x'].map(parseBytes), [
    3_072,
    2 ** 21,
    2 ** 30,
    8,
    16,
    undefined,
  ])
  assert.equal(
    [0, 255, 271, 265, -29, -27, -1, -28].map((status) => exitOf(status).phase),
    ['exited', 'exited', 'exited', 'exited', 'walltime', 'memory', 'lost', 'lost'],
  )
})

t('sums the nodes of a queue, except those that are down', () => {
  const nodes = pbsNodes(parsePbsJson(fixture('openpbs', 'pbsnodes-23.06.json'), 'nodes') ?? [])
  assert.equal(
    nodes.map((node) => [node.name, node.usable, node.cores, node.coresBusy]),
    [
      ['n1', true, 16, 3],
      ['n2', true, 32, 32],
      ['n3', false, 16, 0],
    ],
  )
  const text = fixture('openpbs', 'qstat-queues-23.06.json')
  const queues = pbsQueues(parsePbsJson(text, 'Queue') ?? [])
  assert.equal(
    queues.map(({ name, usable, queued }) => [name, usable, queued]),
    [
      ['workq', true, 4],
      ['big', true, 0],
      ['route', true, 0],
      ['behind', true, 0],
      ['closed', false, 2],
    ],
  )
  const seen = queues.slice(0, 2).map((queue) => queueCapacity(queue, nodes))
  assert.equal(
    seen.map(({ coresTotal, coresFree, coresPerNodeMax, walltimeSecondsMax }) => [
      coresTotal,
      coresFree,
      coresPerNodeMax,
      walltimeSecondsMax,
    ]),
    [
      [16, 13, 8, 86_400],
      [48, 13, 32, 366 * 86_400],
    ],
  )
})

function listing(entries: Readonly<Record<string, object>>) {
  return parsePbsJson(JSON.stringify({ pbs_version: '23.06.06', entries }), 'entries') ?? []
}

function vnode(host: string, state: string, ncpus = 32, assigned = 0): object {
  return {
    state,
    resources_available: { host, ncpus, mem: `${ncpus}gb`, ngpus: ncpus / 32 },
    resources_assigned: { ncpus: assigned },
  }
}

t('counts the usable vnodes of a host as one node', () => {
  const nodes = pbsNodes(
    listing({
      a: vnode('a', 'free', 0),
      'a[0]': vnode('a', 'free', 32, 3),
      'a[1]': vnode('a', 'free'),
      'b[0]': vnode('b', 'offline'),
      'b[1]': vnode('b', 'free'),
      login: vnode('login', 'free', 0),
    }),
  )
  const seen = pbsCapacity(nodes, pbsQueues(listing({ workq: {} })), 'workq')
  assert.equal([seen.nodesTotal, seen.coresTotal, seen.coresFree], [2, 96, 93])
  assert.equal(seen.queues[0]?.nodes, [{ cores: 64, memoryBytes: 64 * 2 ** 30 }])
})

t('nothing is free on an exclusive vnode, and everything on a sleeping one', () => {
  const seenIn = (state: string): unknown => {
    const seen = pbsCapacity(pbsNodes(listing({ a: vnode('a', state) })), [], undefined)
    return [seen.coresTotal, seen.coresFree, seen.memoryBytesFree / 2 ** 30, seen.gpusFree]
  }
  for (const state of ['job-exclusive', 'resv-exclusive', 'job-busy,resv-exclusive', 'busy']) {
    assert.equal(seenIn(state), [32, 0, 0, 0], state)
  }
  assert.equal(seenIn('sleep'), [32, 32, 32, 1])
  assert.equal(seenIn('offline,sleep'), [0, 0, 0, 0])
})

t("resources_max.mem limits a queue's memory, also behind a routing queue", () => {
  const queues = pbsQueues(
    listing({
      small: { resources_max: { mem: '8gb' } },
      route: { queue_type: 'Route', route_destinations: 'small' },
      any: {},
    }),
  )
  const seen = pbsCapacity(pbsNodes(listing({ a: vnode('a', 'free') })), queues, undefined)
  assert.equal(
    seen.queues.map(({ memoryBytesPerNodeMax }) => memoryBytesPerNodeMax / 2 ** 30),
    [8, 8, 32],
  )
})

t('a system hold after failed starts is stuck, and any other job hold is not', () => {
  const held = (Hold_Types: string, comment: string): object => ({
    Job_Name: `gn-${'1'.repeat(16)}`,
    job_state: 'H',
    array_indices_remaining: '1-2',
    Hold_Types,
    comment,
  })
  const failed = 'job held, too many failed attempts to run'
  const rows = pbsRows(
    listing({
      '1.head': held('s', failed),
      '2[].head': held('s', 'Job Array Held, too many failed attempts to run subjob 2[0].head'),
      '3.head': held('u', failed),
      '4.head': held('s', ''),
    }),
  )
  assert.equal(
    rows?.map(({ phase }) => phase),
    ['stuck', 'stuck', 'held', 'held'],
  )
})

t(
  'a routing queue has the capacity of its destinations; a queue reachable only by routing has none',
  () => {
    const nodes = pbsNodes(parsePbsJson(fixture('openpbs', 'pbsnodes-23.06.json'), 'nodes') ?? [])
    const text = fixture('openpbs', 'qstat-queues-23.06.json')
    const queues = pbsQueues(parsePbsJson(text, 'Queue') ?? [])
    const through = (name: string): unknown => {
      const { queues: seen, reasons } = pbsCapacity(nodes, queues, name)
      return [seen.map((one) => [one.name, one.coresTotal, one.coresPerNodeMax]), reasons]
    }
    assert.equal(through('route'), [[['route', 16, 4]], undefined])
    assert.equal(through('behind'), [
      [],
      ['PBS queue behind accepts jobs only from a routing queue'],
    ])
    assert.equal(through('closed'), [[], ['PBS queue closed is not accepting jobs']])
    assert.equal(through('nosuch'), [
      [],
      ['PBS has no queue nosuch; it has workq, big, route, behind, closed'],
    ])
    const empty = queues.map((queue) =>
      queue.name === 'route' ? { ...queue, routes: ['no'] } : queue,
    )
    assert.equal(pbsCapacity(nodes, empty, 'route').reasons, [
      'PBS queue route does not route to any usable execution queue',
    ])
  },
)

t('parses the invalid JSON that PBS versions before 22.05 print', () => {
  const bare = '{"pbs_version":"20.0","nodes":{"n1":{"resources_available":{"rack":07}}}}'
  const [node] = parsePbsJson(bare, 'nodes') ?? []
  assert.equal(node && resourceAt(node.attributes, 'resources_available', 'rack'), '07')
  // Version 18.1 prints a comment with quotes and a backslash like this.
  const quoted = `{
    "timestamp":1600000000,
    "pbs_version":"18.1.4",
    "nodes":{
        "n1":{
            "comment":"was "down", see C:\\x",
            "jobs":[
                "12.head/0"
            ],
            "state":"free"
        }
    }
}
`
  const [commented] = parsePbsJson(quoted, 'nodes') ?? []
  assert.equal(
    ['comment', 'jobs', 'state'].map((name) => textAt(commented!.attributes, name)),
    ['was "down", see C:\\x', '12.head/0', 'free'],
  )
})

t('distinguishes a rejection by qsub from an unreachable server', () => {
  const reasons = (scheduler: string, name: string): unknown[] =>
    [...messages(scheduler, name)]
      .filter(([command]) => command.startsWith('qsub'))
      .map(([, words]) => pbsRefusal(words)?.reason)
  assert.equal(reasons('openpbs', 'errors-23.06.txt'), [
    'queueUnknown',
    'tooLarge',
    'tooLarge',
    'full',
    'full',
    'refused',
    'refused',
    'refused',
    undefined,
    undefined,
  ])
  assert.equal(reasons('torque', 'errors-6.1.txt'), [
    'queueUnknown',
    'tooLarge',
    'tooLarge',
    'full',
    'refused',
    'refused',
    undefined,
    undefined,
    undefined,
  ])
})

t('parses the XML job list of Torque', () => {
  const rows = torqueRows(fixture('torque', 'qstat-6.1.xml'))
  assert.equal(short(rows), [
    ['40', 'all', 'running', undefined],
    ['41', '0', 'exited', 3],
    ['41', '1', 'queued', undefined],
    ['41', '2', 'held', undefined],
    ['42', 'all', 'walltime', undefined],
    ['43', 'all', 'memory', undefined],
    ['44', 'all', 'cancelled', 143],
    ['45', 'all', 'cancelled', undefined],
    ['46', 'all', 'exited', 137],
    ['47', 'all', 'lost', undefined],
  ])
  assert.equal(
    [rows?.[1]?.startEpochMs, rows?.[1]?.endEpochMs, rows?.[1]?.cpuMs],
    [1_795_197_600_000, 1_795_197_609_000, 7_000],
  )
  assert.equal([parseData('', 'Job'), parseData('<Data></Data>', 'Job')], [[], []])
  for (const text of ['qstat: error', '<Data>', '<Data><Job></Data>', '<Data>x</Data>']) {
    assert.equal(parseData(text, 'Job'), undefined, text)
  }
})

t('parses the nodes and queues of Torque', () => {
  const nodes = torqueNodes(fixture('torque', 'pbsnodes-6.1.xml'))
  assert.equal(
    nodes?.map(({ usable, cores, coresBusy, jobs }) => [usable, cores, coresBusy, jobs.length]),
    [
      [true, 8, 3, 2],
      [true, 4, 4, 3],
      [false, 8, 0, 0],
    ],
  )
  const queues = pbsQueues(torqueQueues(fixture('torque', 'qstat-queues-6.1.txt')))
  assert.equal(
    queues.map(({ name, usable, walltimeSecondsMax, coresMax, queued }) => [
      name,
      usable,
      walltimeSecondsMax,
      coresMax,
      queued,
    ]),
    [
      ['batch', true, 172_800, 8, 2],
      ['drain', false, 366 * 86_400, Infinity, 0],
    ],
  )
})

const config = { stateDirectory: '/s' }
const script = { text: '', path: '/data/0/.gridnode/x.sh' }

function submission(changes: Partial<Submission> = {}): Submission {
  return {
    tag: tagOf('ab'),
    jobName: 'x',
    command: ['true'],
    environment: {},
    tasks: [{ taskIndex: 0, directory: '/data/0' }],
    resources: { coresPerTask: 2, memoryBytesPerTask: 1_500_000, walltimeSeconds: 61 },
    ...changes,
  }
}

const two = [3, 5].map((taskIndex) => ({ taskIndex, directory: `/data/${taskIndex}` }))
const chunks = [
  { nodes: 2, coresPerNode: 4, memoryBytesPerNode: 2 ** 30, gpusPerNode: 1 },
  { nodes: 1, coresPerNode: 8, memoryBytesPerNode: 2 ** 31, gpusPerNode: 0 },
]

t('requests chunks, licenses and arrays in the syntax of OpenPBS', () => {
  const plain = pbsArguments(submission(), config).join(' ')
  assert.match(plain, /-r n -l select=1:ncpus=2:mem=2mb -l walltime=61$/)
  const resources = {
    coresPerTask: 16,
    memoryBytesPerTask: 2 ** 32,
    walltimeSeconds: 3_600,
    chunks,
    licences: [{ name: 'matlab', count: 2 }],
  }
  const large = pbsArguments(submission({ resources, tasks: two, queue: 'big' }), {
    ...config,
    extraArguments: ['-A', 'grid'],
  }).join(' ')
  assert.match(
    large,
    /select=2:ncpus=4:mem=1024mb:ngpus=1:mpiprocs=4\+1:ncpus=8:mem=2048mb:mpiprocs=8 /,
  )
  const slots = [
    { nodes: 2, processes: 1 },
    { nodes: 1, processes: 2 },
  ]
  assert.match(
    pbsArguments(submission({ resources: { ...resources, slots } }), config).join(' '),
    /ngpus=1:mpiprocs=1\+1:ncpus=8:mem=2048mb:mpiprocs=2 /,
  )
  assert.match(large, /-l place=scatter -l walltime=3600 -l matlab=2 -q big -J 0-1 -A grid$/)
  // PBS requires an array to be rerunnable.
  assert.match(large, / -r y /)
})

t('requests chunks and arrays in the syntax of Torque', () => {
  const resources = {
    coresPerTask: 16,
    memoryBytesPerTask: 2 ** 32,
    walltimeSeconds: 3_600,
    chunks,
  }
  const words = torqueArguments(submission({ resources, tasks: two }), script, config).join(' ')
  assert.match(words, /-l nodes=2:ppn=4:gpus=1\+1:ppn=8 -l mem=4096mb -l walltime=3600 -t 0-1$/)
  assert.match(words, /-o \/data\/0\/\.gridnode\/torque /)
  assert.match(torqueArguments(submission(), script, config).join(' '), /-o \/dev\/null /)
})

t(
  "passes the job's owner in GRIDNODE_OWNER, with spaces and commas replaced by underscores",
  () => {
    const owned = submission({ owner: { user: 'Ada, L', home: 'b.example' } })
    const wanted = /-V -v GRIDNODE_OWNER=Ada__L@b\.example /
    assert.match(pbsArguments(owned, config).join(' '), wanted)
    assert.match(torqueArguments(owned, script, config).join(' '), wanted)
  },
)

t('detects whether the Torque server lets an array request an idle slot limit', () => {
  const server = (lines: string): string => `Server: head\n    server_state = Active\n${lines}\n`
  const asked = [
    '    pbs_version = 6.1.2',
    '    pbs_version = master',
    '    pbs_version = 6.0.4',
    '    pbs_version = 5.1.1',
    '    pbs_version = 6.1.2\n    idle_slot_limit = 50',
    '',
  ].map((lines) => supportsIdleLimit(server(lines)))
  assert.equal(asked, [true, true, false, false, false, false])
})

t('parses the used cores and memory of a Torque node', () => {
  const [node] =
    torqueNodes(
      '<Data><Node><name>n1</name><state>free</state><np>4</np>' +
        '<jobs>0/87.head,2/89.head,1,3/90.head</jobs><status>totmem=30gb,availmem=25gb,physmem=20gb' +
        '</status></Node></Data>',
    ) ?? []
  assert.equal([node?.coresBusy, node?.jobs], [4, ['87.head', '89.head', '90.head']])
  assert.equal([node?.memoryBytes, node?.memoryBytesBusy], [20 * 2 ** 30, 5 * 2 ** 30])
})

t('counts Torque GPUs in the Exclusive or Shared state as busy', () => {
  const status = ['Exclusive', 'Unallocated', 'Shared']
    .map((state, at) => `gpu[${at}]=gpu_mode=Default;gpu_state=${state}`)
    .join(',')
  const [node] =
    torqueNodes(
      '<Data><Node><name>n1</name><state>free</state><np>4</np>' +
        `<gpus>3</gpus><gpu_status>${status}</gpu_status></Node></Data>`,
    ) ?? []
  assert.equal([node?.gpus, node?.gpusBusy], [3, 2])
})

t("offers the default queue's capacity, and reports a license that the server lacks", async () => {
  const signal = new AbortController().signal
  const shell = (answers: Readonly<Record<string, string>>) => ({
    ...batchShell({}, {}),
    output: async (argv: readonly string[]) => answers[argv.slice(0, 2).join(' ')] ?? '',
  })
  const server = {
    pbs_version: '23.06',
    Server: {
      head: { default_queue: 'workq', resources_available: { matlab: 4 } },
    },
  }
  const pbs = await pbsDialect({ ...config, licences: ['matlab', 'nosuch'] }).capacity(
    shell({
      'pbsnodes -a': fixture('openpbs', 'pbsnodes-23.06.json'),
      'qstat -Q': fixture('openpbs', 'qstat-queues-23.06.json'),
      'qstat -B': JSON.stringify(server),
    }),
    signal,
  )
  assert.equal(
    [pbs.queues.map(({ name }) => name), pbs.licences, pbs.reasons],
    [
      ['workq'],
      [
        { name: 'matlab', count: 4 },
        { name: 'nosuch', count: 0 },
      ],
      ['the PBS server has no resource nosuch; these licenses are counted as 0'],
    ],
  )
  const torque = async (...extraArguments: readonly string[]): Promise<unknown[]> => {
    const { queues, reasons } = await torqueDialect({ ...config, extraArguments }).capacity(
      shell({
        'pbsnodes -x': fixture('torque', 'pbsnodes-6.1.xml'),
        'qstat -Q': fixture('torque', 'qstat-queues-6.1.txt'),
        'qstat -B': 'Server: head\n    default_queue = drain\n    pbs_version = 6.1.2\n',
      }),
      signal,
    )
    return [queues.map(({ name }) => name), reasons]
  }
  assert.equal(await torque(), [[], ['PBS queue drain is not accepting jobs']])
  assert.equal(await torque('-q', 'batch'), [['batch'], undefined], 'the arguments name a queue')
})

t('formats the ids of jobs, arrays and selected subjobs', () => {
  const dialect = pbsDialect(config)
  const { resources } = submission()
  const target = { tag: tagOf('1'), jobId: '12', tasks: 9, resources }
  const words = (positions: readonly number[] | 'all'): unknown =>
    dialect.cancel({ ...target, positions }).map(({ argv }) => argv)
  assert.equal(words('all'), [['qdel', '12[]']])
  assert.equal(words([0, 1, 2, 7]), [
    ['qdel', '12[0-2]'],
    ['qdel', '12[7]'],
  ])
  assert.equal(dialect.cancel({ ...target, tasks: 1, positions: [0] })[0]?.argv, ['qdel', '12'])
  const hold = (allApplicable: boolean): unknown =>
    dialect.control(
      { kind: 'hold' },
      {
        ...target,
        positions: [3],
        ...(allApplicable ? { allApplicable } : {}),
      },
    )[0]?.argv
  assert.equal(
    [hold(true), hold(false)],
    [
      ['qhold', '-h', 'u', '12[]'],
      ['qhold', '-h', 'u', '12[3]'],
    ],
  )
})
