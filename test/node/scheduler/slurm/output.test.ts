// Tests the parsers of Slurm's output, with output captured from Slurm 22.05 (test/fixtures/slurm).

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { BatchShell } from '../../../../node/scheduler/batch/dialect.ts'
import { parseIndexes } from '../../../../node/scheduler/batch/indexes.ts'
import { schedulerGpuModel } from '../../../../node/scheduler/batch/limits.ts'
import { indexRows } from '../../../../node/scheduler/batch/rows.ts'
import { batchShell, failureOf } from '../../../../node/scheduler/batch/shell.ts'
import { largestTasks } from '../../../../node/scheduler/largest.ts'
import type { RunResult } from '../../../../node/scheduler/processes/exec.ts'
import { routeOptions } from '../../../../node/scheduler/routes.ts'
import {
  parseAccounting,
  querySlurmAccounting,
} from '../../../../node/scheduler/slurm/accounting.ts'
import {
  parseCounts,
  parseNodes,
  parseTimeLimit,
} from '../../../../node/scheduler/slurm/capacity.ts'
import {
  parseCompletions,
  parseExit,
  parseJobs,
  parseSubmitted,
  phaseOf,
  refusalOf,
} from '../../../../node/scheduler/slurm/output.ts'
import { testOnly } from '../../../../node/scheduler/slurm/test-only.ts'
import { requiredGpuModel, withGpuModel } from '../../../../protocol/rules/jobs/gpu-model.ts'
import { selectRoute, taskSizeOf } from '../../../../protocol/rules/market/routes.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('parsing of Slurm command output')
const fixture = (name: string): string =>
  readFileSync(join(import.meta.dirname, '../../../fixtures/slurm', name), 'utf8')
const tagOf = (digit: number): string => String(digit).padStart(16, '0')

t('parses jobs and arrays, and ignores foreign jobs', () => {
  const rows = parseJobs(fixture('squeue-mixed.txt'))
  assert.ok(rows)
  const seen = (digit: number): unknown[] =>
    rows
      .filter((row) => row.tag === tagOf(digit))
      .map(({ phase, exitCode, positions }) => [phase, exitCode, positions?.length])
  assert.equal(seen(1), [['running', 0, undefined]])
  assert.equal(seen(2), [['lost', 143, undefined]])
  assert.equal(seen(3), [
    ['exited', 0, 1],
    ['exited', 3, 1],
    ['exited', 137, 1],
    ['queued', 0, 35],
    ['running', 0, 1],
    ['running', 0, 1],
    ['running', 0, 1],
  ])
  assert.equal(seen(4), [['cancelled', 143, undefined]])
  assert.equal(seen(5), [['cancelled', 0, 10]])
  assert.equal(
    rows.some((row) => row.tag.includes('somebody')),
    false,
  )
})

t('parses a job that Slurm ended at its walltime', () => {
  const rows = parseJobs(fixture('squeue-timeout.txt'))
  const job = rows?.find((row) => row.tag === tagOf(1))
  assert.equal([job?.phase, job && job.endEpochMs - job.startEpochMs >= 60_000], ['walltime', true])
  // Array tasks that were cancelled while pending together leave no row.
  const own = rows?.filter((row) => row.tag === tagOf(3)) ?? []
  const array = own.flatMap((row) => row.positions ?? [])
  assert.equal(
    [6, 7, 10, 11, 12, 13].map((index) => array.includes(index)),
    [true, false, false, false, false, true],
  )
})

t('matches each task to its squeue row, even if the row no longer has an array index', () => {
  const line = (index: string, state: string): string =>
    `11|${index}|${state}|gn-${tagOf(9)}|5|6|0|None|\n`
  const rows = parseJobs(line('N/A', 'CANCELLED') + line('1', 'RUNNING'))
  assert.ok(rows)
  const places = indexRows(rows, '11', 3)
  assert.equal(
    [0, 1, 2].map((place) => places.get(place)?.phase),
    ['cancelled', 'running', 'cancelled'],
  )
  assert.equal(indexRows(rows, '12', 3).size, 0, 'a reused job id belongs to a foreign job')
})

t(
  '[RUN-16] flags a job as delayed for reasons such as PartitionDown, but not Priority or Resources',
  () => {
    const reported = (reason: string): boolean =>
      parseJobs(`11|N/A|PENDING|gn-${tagOf(9)}|5|6|0|${reason}|\n`)![0]!.isDelayed === true
    const delays = [
      'AssocMaxJobsLimit',
      'PartitionDown',
      'ReqNodeNotAvail, Reserved for maintenance',
    ]
    const others = ['', 'None', 'Priority', 'Resources', 'JobArrayTaskLimit', 'JobHeldUser']
    assert.equal([...delays, ...others].filter(reported), delays)
  },
)

t('rejects output with an unparsable line', () => {
  const tag = tagOf(9)
  for (const line of [
    'slurm is being upgraded',
    `11|N/A|?|gn-${tag}|5|6|0|None|`,
    `x|1|RUNNING|gn-${tag}|5|6|0|None|`,
    `11|1-|RUNNING|gn-${tag}|5|6|0|None|`,
    `11|0-3,...|PENDING|gn-${tag}|5|6|0|None|`,
  ]) {
    assert.equal(parseJobs(line), undefined, line)
  }
})

t('recognizes every state that squeue documents', () => {
  const states =
    'BOOT_FAIL CANCELLED COMPLETED CONFIGURING COMPLETING DEADLINE FAILED NODE_FAIL ' +
    'OUT_OF_MEMORY PENDING PREEMPTED RUNNING RESV_DEL_HOLD REQUEUE_FED REQUEUE_HOLD REQUEUED ' +
    'RESIZING REVOKED SIGNALING SPECIAL_EXIT STAGE_OUT STOPPED SUSPENDED TIMEOUT'
  for (const state of states.split(' ')) assert.ok(phaseOf(state), state)
  assert.equal(phaseOf('CANCELLED by 0'), 'cancelled')
  assert.equal(phaseOf('NOT_A_STATE'), undefined)
})

t(
  'reports a job ended by preemption, deadline or node failure as lost, and a held job as held',
  () => {
    assert.equal(
      ['PREEMPTED', 'DEADLINE', 'NODE_FAIL'].map((state) => phaseOf(state)),
      ['lost', 'lost', 'lost'],
    )
    const waits = (reason: string, priority: string): unknown =>
      phaseOf('PENDING', reason, priority)
    assert.equal(waits('Resources', '4294901757'), 'queued')
    assert.equal(waits('JobHeldUser', '0'), 'held')
    assert.equal(waits('job requeued in held state', '0'), 'held')
    assert.equal(
      waits('launch failed requeued held', '0'),
      'stuck',
      'the job would never be released',
    )
  },
)

t('distinguishes a job that its node could not start from a cancelled one', () => {
  const line = (exit: string, nodes: string): string =>
    `7|N/A|CANCELLED|gn-${tagOf(1)}|5|6|${exit}|None|4294901757|${nodes}|`
  const failed = (text: string): unknown => parseJobs(text)?.[0]?.startFailed
  assert.equal(
    [failed(line('0', 'n1')), failed(line('0', '')), failed(line('15', 'n1'))],
    [true, undefined, undefined],
  )
})

t('a state of a later Slurm affects only its own job', () => {
  const lines = ['EXPEDITING', 'DORMANT', 'RUNNING'].map(
    (state, at) => `${at + 1}|N/A|${state}|gn-${tagOf(at)}|5|6|0|None|1||`,
  )
  const phases = parseJobs(lines.join('\n'))?.map(({ phase }) => phase)
  assert.equal(phases, ['queued', 'queued', 'running'])
})

t('parses lists of array indexes', () => {
  assert.equal(parseIndexes('7'), [7])
  assert.equal(parseIndexes('0-2,9%3'), [0, 1, 2, 9])
  assert.equal(parseIndexes('1-7:3'), [1, 4, 7])
  for (const text of ['', 'a', '1-', '1,,2', '1-3...']) assert.equal(parseIndexes(text), null, text)
})

t('parses exit codes in all formats', () => {
  assert.equal(['0', '768', '9', '0:9', '3:0', '65280'].map(parseExit), [0, 3, 137, 137, 3, 255])
})

t('parses the job id that sbatch prints', () => {
  assert.equal(['17\n', '17;east\n', '', 'Submitted batch job 17'].map(parseSubmitted), [
    '17',
    '17',
    undefined,
    undefined,
  ])
})

t('parses time limits', () => {
  assert.equal(['30', '30:00', '1:00:00', '1-00:00:00', '2-12', 'infinite'].map(parseTimeLimit), [
    1_800,
    1_800,
    3_600,
    86_400,
    216_000,
    366 * 86_400,
  ])
  assert.equal(parseTimeLimit('n/a'), undefined)
})

t('counts each node once, even if it is in several partitions', () => {
  const seen = parseNodes(fixture('sinfo.txt'))
  assert.ok(seen)
  assert.equal([seen.coresTotal, seen.coresFree], [14, 9])
  assert.equal(seen.memoryBytesTotal, 14 * 2 ** 30)
  const queuesOf = (only?: string): unknown =>
    parseNodes(fixture('sinfo.txt'), only)?.queues.map((queue) => [
      queue.name,
      queue.coresTotal,
      queue.coresPerNodeMax,
      queue.walltimeSecondsMax,
    ])
  assert.equal(queuesOf(), [['main', 14, 8, 86_400]], 'tasks run in the default partition')
  assert.equal(queuesOf('short,endless'), [
    ['short', 6, 4, 1_800],
    ['endless', 8, 8, 366 * 86_400],
  ])
  const only = parseNodes(fixture('sinfo.txt'), 'endless')
  assert.equal([only?.coresTotal, only?.queues.length], [8, 1])
})

t('does not combine the cores of one partition with the time limit of another', () => {
  const seen = parseNodes(
    'n1|big*|idle|0/64/0/64|65536|0|1:00:00|\n' + 'n2|long|idle|0/4/0/4|8192|0|7-00:00:00|\n',
    'big,long',
  )
  assert.equal(largestTasks(seen?.queues ?? [], 366 * 86_400), [
    { cores: 64, memory_mib: 65_536, walltime_seconds: 3_600 },
    { cores: 4, memory_mib: 8_192, walltime_seconds: 7 * 86_400 },
  ])
})

t('reports why there is no capacity to offer', () => {
  const reasons = (text: string, only?: string): readonly string[] | undefined =>
    parseNodes(text, only)?.reasons
  const sinfo = fixture('sinfo.txt')
  const cloud = '. Slurm 22.05 lists powered-down cloud nodes only with PrivateData=cloud'
  assert.equal(reasons(sinfo), [])
  assert.equal(reasons(sinfo, 'main,nosuch'), [
    `Slurm has no partition nosuch; it has main, endless, short${cloud}`,
  ])
  assert.equal(reasons(sinfo.replaceAll('*', '')), [
    `Slurm has no default partition, and none is configured; it has endless, main, short${cloud}`,
  ])
  assert.equal(reasons('', 'main'), [
    `Slurm has no partition main; it reports no partitions with nodes${cloud}`,
  ])
  const line = (node: string, state: string, available: string): string =>
    `${node}|main*|${state}|0/4/0/4|4096|0|1:00:00|(null)|(null)|${available}|UNLIMITED|\n`
  for (const available of ['down', 'drain', 'inact']) {
    const seen = parseNodes(line('n1', 'idle', available))
    assert.equal([seen?.coresTotal, seen?.queues[0]?.coresPerNodeMax], [0, 0], available)
    assert.match(seen?.reasons[0] ?? '', /Slurm partition main is not starting jobs: its state is/)
  }
  assert.equal(reasons(line('n1', 'drained', 'up') + line('n2', 'down*', 'up')), [
    'no node in Slurm partition main is available: n1 is drained, n2 is down*',
  ])
})

t('a blocked node counts, but nothing on it is free', () => {
  const seen = parseNodes('n1|main*|blocked|0/8/0/8|4096|0|1:00:00|gpu:1|(null)|')
  assert.equal([seen?.coresTotal, seen?.coresFree, seen?.gpusFree], [8, 0, 0])
})

t('counts used GPUs that have no type, and parses numeric model names', () => {
  const seen = (gres: string, used: string) => {
    const nodes = parseNodes(`n1|main*|mixed|0/8/0/8|4096|0|1:00:00|${gres}|${used}|`)
    return [nodes?.gpusTotal, nodes?.gpusFree, nodes?.gpuModels]
  }
  assert.equal(seen('gpu:4(S:0)', 'gpu:(null):2(IDX:0-1)'), [4, 2, []])
  assert.equal(seen('gpu:4(S:0,1)', 'gpu:(null):3(IDX:0,2-3),mps:0'), [4, 1, []])
  assert.equal(seen('gpu:3090:2', 'gpu:3090:0(IDX:N/A)'), [2, 2, ['3090']])
})

t('[SELECT-1] refuses more GPUs per node than any node has', () => {
  const rows = ['n1', 'n2'].map((name) => `${name}|main*|idle|0/8/0/8|4096|0|1:00:00|gpu:4|(null)|`)
  const options = routeOptions({ ...parseNodes(rows.join('\n'))!, tasksQueued: 0, tasksRunning: 0 })
  const select = (nodes: number) =>
    selectRoute(options, taskSizeOf([{ nodes, cores: 1, memoryMib: 1, gpus: 8 / nodes }], 60))
  const detail = 'a task requests 8 GPUs per node, but queue main allows at most 4 GPUs'
  assert.equal(select(1), { ok: false, refusal: { reason: 'gpus', detail } })
  assert.ok(select(2).ok)
})

t("maps GPU models to Slurm's names for them", () => {
  const gres = 'gpu:v100:4(S:0-1),gpu:nvidia_a100_80gb:2,nvme:1'
  const models = parseNodes(`n1|main*|idle|0/8/0/8|4096|0|1:00:00|${gres}|(null)|`)?.gpuModels
  assert.equal(models, ['nvidia_a100_80gb', 'v100'])
  assert.equal(
    ['V100', 'a100', 'h100'].map((model) => schedulerGpuModel(model, models)),
    ['v100', 'nvidia_a100_80gb', undefined],
  )
  const asked = withGpuModel('cores > 2 || site == "b.example"', 'a100')
  assert.equal(
    [requiredGpuModel(asked), requiredGpuModel(withGpuModel(undefined, 'v100'))],
    ['a100', 'v100'],
  )
  assert.equal(requiredGpuModel('gpu_model == "v100" || gpu_model == "a100"'), undefined)
})

t("limits a task's cores to the partition's maximum per node", () => {
  const seen = parseNodes('n1|main*|idle|0/8/0/8|4096|0|1:00:00|(null)|(null)|up|6|')
  assert.equal([seen?.coresTotal, seen?.queues[0]?.coresPerNodeMax], [8, 6])
})

t('does not count nodes that are down, drained or not responding', () => {
  const line = (state: string): string => `n1|main*|${state}|0/4/0/4|4096|0|1:00:00|\n`
  for (const state of [
    'down',
    'drained',
    'draining',
    'idle*',
    'unknown',
    'fail',
    'maint',
    'idle^',
  ]) {
    assert.equal(parseNodes(line(state))?.coresTotal, 0, state)
  }
  for (const state of ['reserved', 'planned', 'mixed-', 'allocated+', 'idle#', 'mixed@']) {
    assert.equal(parseNodes(line(state))?.coresTotal, 4, state)
  }
  assert.equal(
    parseNodes(line('idle~'))?.coresTotal,
    4,
    'Slurm resumes a node that is powered down',
  )
  assert.equal(parseNodes('sinfo: error'), undefined)
})

t('counts pending and running jobs', () => {
  assert.equal(parseCounts(fixture('squeue-counts.txt')), { queued: 35, running: 5 })
})

t("finds a task's last record in the job completion log", () => {
  const tags = new Set([tagOf(1), tagOf(2), tagOf(3)])
  const found = parseCompletions(fixture('jobcomp.txt'), tags)
  const at = (digit: number, position?: number): unknown => {
    const row = found.findLast(
      ({ tag, positions }) => tag === tagOf(digit) && positions?.[0] === position,
    )
    return [row?.phase, row?.exitCode]
  }
  assert.equal(at(1), ['walltime', 0])
  assert.equal((at(2) as unknown[])[0], 'lost')
  assert.equal(at(3, 1), ['exited', 3])
  assert.equal(at(3, 2), ['exited', 137])
  assert.equal(
    found.some(({ tag }) => tag === tagOf(4)),
    false,
    'this tag was not requested',
  )
})

t("finds a task's last record in the accounting", () => {
  const tags = new Set([1, 2, 3, 4, 5, 6, 7, 8, 9, 10].map(tagOf))
  const rows = parseAccounting(fixture('sacct.txt'), tags)
  const seen = (digit: number, jobId: string, tasks = 1): unknown[] => {
    const places = indexRows(
      rows.filter(({ tag }) => tag === tagOf(digit)),
      jobId,
      tasks,
    )
    return Array.from({ length: tasks }, (_, place) => places.get(place)).map(
      (row) => row && [row.phase, row.exitCode],
    )
  }
  assert.equal(seen(1, '1001'), [['exited', 3]])
  assert.equal(seen(10, '1001'), [['exited', 9]], 'job ids have been reset')
  assert.equal(seen(2, '1002'), [['exited', 137]])
  assert.equal(seen(8, '1003'), [['walltime', 0]])
  assert.equal(seen(3, '1004', 4), [
    ['exited', 0],
    ['exited', 5],
    ['exited', 137],
    ['exited', 0],
  ])
  assert.equal(
    seen(4, '1005', 6),
    Array.from({ length: 6 }, () => ['cancelled', 0]),
  )
  assert.equal(seen(5, '1006'), [['cancelled', 0]])
  assert.equal(seen(6, '1007'), [['exited', 0]], 'a heterogeneous job')
  assert.equal(seen(7, '1014'), [['exited', 0]], 'the last run of a requeued job counts')
  assert.equal(seen(9, '1009'), [['queued', 0]])
  assert.equal(
    parseAccounting(fixture('sacct.txt'), new Set([tagOf(11)])),
    [],
    'this tag was not requested',
  )
})

t('runs sacct once for all jobs, and treats empty output as a failure', async () => {
  const asked: (readonly string[])[] = []
  const shell = (accounting: string): BatchShell => ({
    ...batchShell({}, {}),
    output: async (argv) => {
      asked.push(argv)
      return argv[0] === 'sacct'
        ? accounting
        : 'AccountingStorageType   = accounting_storage/slurmdbd\n'
    },
  })
  const missing = [1, 4].map((digit) => ({
    tag: tagOf(digit),
    jobId: `100${digit}`,
    tasks: 1,
    positions: [0],
    user: 'grid',
  }))
  const never = new AbortController().signal
  assert.ok((await querySlurmAccounting(shell(fixture('sacct.txt')), missing, never)).length > 0)
  assert.equal(
    asked.map(([program]) => program),
    ['scontrol', 'sacct'],
  )
  assert.equal(asked[1]?.slice(-2), ['--jobs=1001', '--jobs=1004'])
  await assert.rejects(
    querySlurmAccounting(shell(''), missing, never),
    /returned none of the 2 requested jobs/,
  )
})

t('parses the times and usage in the accounting, which may be missing', () => {
  const rows = parseAccounting(fixture('sacct.txt'), new Set([tagOf(1), tagOf(4)]))
  const of = (digit: number): unknown[] =>
    rows
      .filter(({ tag }) => tag === tagOf(digit))
      .map((row) => [row.startEpochMs, row.endEpochMs, row.cpuMs, row.memoryBytesPeak])
  assert.equal(of(1), [[1_798_044_519_000, 1_798_044_523_000, 404, 43_171_840]])
  assert.equal(of(4), [[0, 1_798_044_574_000, undefined, undefined]])
  const line = (id: string, cpu: string, memory: string, name: string): string =>
    `${id}|COMPLETED|0:0|5|6|7|${cpu}|${memory}|${name}|\n`
  const long = parseAccounting(
    line('7', '1-02:03:04', '', `gn-${tagOf(1)}`) +
      line('7.extern', '00:00:00', '9T', 'extern') +
      line('7.batch', '', '1.50G', 'batch') +
      line('8', '', '', 'other') +
      line('8.batch', '', '2G', 'batch'),
    new Set([tagOf(1)]),
  )
  assert.equal(
    long.map(({ cpuMs, memoryBytesPeak }) => [cpuMs, memoryBytesPeak]),
    [[(86_400 + 2 * 3_600 + 3 * 60 + 4) * 1_000, 1.5 * 2 ** 30]],
  )
  for (const text of ['', 'slurmdbd is being upgraded', `7|DREAMING|0:0|5|6|7|||gn-${tagOf(1)}|`]) {
    assert.equal(parseAccounting(text, new Set([tagOf(1)])), [], text)
  }
})

t('distinguishes a rejection from an unreachable scheduler', () => {
  const said = new Map(
    fixture('errors.txt')
      .split(/^# /m)
      .slice(1)
      .map((part) => {
        const end = part.indexOf('\n')
        return [part.slice(0, end), part.slice(end + 1)]
      }),
  )
  const reasons = [...said].map(([command, words]) => [command, refusalOf(words)?.reason])
  assert.equal(reasons.slice(0, 5), [
    ['sbatch -c 50', 'tooLarge'],
    ['sbatch -p nosuch', 'queueUnknown'],
    ['sbatch -t 20-0', 'tooLarge'],
    ['sbatch --mem=900G', 'tooLarge'],
    ['sbatch --array=0-200000', 'tooLarge'],
  ])
  const account = refusalOf(said.get('sbatch without an association') ?? '')
  assert.equal(account?.reason, 'refused')
  assert.match(account?.words ?? '', /sacctmgr add user/)
  const why = (...lines: readonly string[]): unknown =>
    refusalOf(lines.map((line) => `sbatch: error: ${line}\n`).join(''))?.reason
  const failed = 'Batch job submission failed: '
  const policy =
    `${failed}Job violates accounting/QOS policy (job submit limit, user's size` +
    ' and/or time limits)'
  assert.equal(
    [
      why('AssocMaxSubmitJobLimit', policy),
      why('QOSMaxSubmitJobPerUserLimit', policy),
      why('AssocGrpSubmitJobsLimit', policy),
      why(policy),
      why(`${failed}Required partition not available (inactive or drain)`),
      why('QOSMaxWallDurationPerJobLimit', policy),
      why('AssocMaxCpuPerJobLimit', policy),
      why(`${failed}Invalid qos specification`),
    ],
    ['full', 'full', 'full', 'full', 'full', 'tooLarge', 'tooLarge', 'refused'],
  )
  for (const name of [
    'QOSMinNode',
    'QOSMinMemory',
    'QOSMinCpuNotSatisfied',
    'QOSMaxMemoryPerJob',
  ]) {
    assert.equal([name, why(name, policy)], [name, 'tooLarge'])
  }
  const tested = (stderr: string): string =>
    testOnly.read({ code: 1, stdout: '', stderr } as RunResult).kind
  assert.equal(
    tested('sbatch: error: too short\nallocation failure: Unspecified error'),
    'rejected',
  )
  for (const stderr of [
    'allocation failure: Unable to contact slurm controller (connect failure)',
    'allocation failure: Requested node configuration is not available',
    `sbatch: error: QOSMaxSubmitJobPerUserLimit\nallocation failure: Job violates accounting/QOS policy`,
    'sudo: a password is required',
  ]) {
    assert.equal([stderr, tested(stderr)], [stderr, 'unknown'])
  }
  const own = refusalOf('sbatch: error: submission failed: ask the helpdesk to resolve this')
  assert.equal(own, {
    reason: 'refused',
    words: 'submission failed: ask the helpdesk to resolve this',
  })
  const away = [...said].filter(([command]) => command.endsWith('no controller'))
  assert.equal(away.length, 4)
  for (const [command, words] of away) {
    assert.equal(failureOf(words), 'unreachable', command)
    if (command.startsWith('sbatch')) assert.equal(refusalOf(words), undefined)
  }
  const words = refusalOf(said.get('sbatch -p nosuch') ?? '')?.words ?? ''
  assert.match(words, /invalid partition specified: nosuch/)
  assert.notMatch(words, /sbatch: /)
})
