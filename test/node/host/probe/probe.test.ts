// Tests the search for a request that takes each route, and the verdicts on nodes that the campus
// cannot provide. test/campus/admin/probe.test.ts runs real jobs.

import { judge, type Promises } from '../../../../node/host/probe/judge.ts'
import { parseReport } from '../../../../node/host/probe/script.ts'
import { requestText, targetsOf, type Target } from '../../../../node/host/probe/targets.ts'
import type { Capacity, QueueCapacity, Route } from '../../../../node/scheduler/capacity.ts'
import type { TaskLimit } from '../../../../protocol/rules/market/routes.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('admin probe')
const gib = 2 ** 30

function cluster(queue: Partial<QueueCapacity> = {}, more: Partial<Capacity> = {}): Capacity {
  const cores = { coresTotal: 256, coresFree: 256 }
  const sizes = {
    walltimeSecondsMax: 86_400,
    memoryBytesPerNodeMax: 256 * gib,
    coresPerNodeMax: 64,
  }
  const memory = { memoryBytesTotal: 1024 * gib, memoryBytesFree: 1024 * gib }
  const queues = [{ name: 'main', ...cores, ...sizes, ...queue }]
  return { ...cores, ...memory, tasksQueued: 0, tasksRunning: 0, nodesTotal: 4, queues, ...more }
}

type Bound = Omit<TaskLimit, 'source'>
const limits = (all: readonly Bound[]): TaskLimit[] =>
  all.map((one) => ({ ...one, source: 'test' }))
const shown = (targets: readonly Target[]): string[] =>
  targets.map(({ name, resources, obstacle }) => `${name}: ${obstacle ?? requestText(resources)}`)

function routed(...all: readonly (readonly [readonly Bound[], Capacity?, string?])[]): string[] {
  const routes = all.map(([bounds, own = cluster(), gpuModel], position) => ({
    ...own,
    route: { position, conditions: limits(bounds), gpuModel } as Partial<Route> as Route,
  }))
  return shown(targetsOf({ ...cluster(), routes }, []))
}

t('a request satisfies the conditions and limits of its route, and those of no earlier one', () => {
  const large = cluster({ limits: limits([{ quantity: 'cores', min: 129 }]) })
  assert.equal(
    routed(
      [[{ quantity: 'nodeMemory', min: 100 * 1024 }]],
      [[{ quantity: 'walltime', max: 300 }]],
      [[{ quantity: 'nodes', min: 3 }], large],
      [[{ quantity: 'cores', max: 8 }]],
      [[]],
    ),
    [
      'route 1: 1 core, 100 GiB, 15m',
      'route 2: 1 core, 256 MiB, 5m',
      'route 3: 3 nodes, 129 cores, 768 MiB, 15m',
      'route 4: 1 core, 256 MiB, 15m',
      'route 5: 9 cores, 256 MiB, 15m',
    ],
  )
})

t('a total that no single node has is spread over several', () => {
  const large = cluster({ limits: limits([{ quantity: 'cores', min: 129 }]) })
  assert.equal(shown(targetsOf(large, [])), ['default queue: 3 nodes, 129 cores, 768 MiB, 15m'])
})

t('each GPU model has its route, and a route with GPUs is also tested with one', () => {
  const gpus = cluster({}, { gpusTotal: 4, gpuModels: ['a100', 'h100', 'l40'] })
  const withGpu = [{ quantity: 'gpus', min: 1 }] as const
  assert.equal(routed([withGpu, gpus, 'a100'], [withGpu, gpus, 'h100'], [[], gpus]), [
    'route 1: 1 core, 256 MiB, 1 GPU, 15m',
    'route 2: 1 core, 256 MiB, 1 h100 GPU, 15m',
    'route 3: 1 core, 256 MiB, 15m',
    'route 3 with a GPU: 1 core, 256 MiB, 1 l40 GPU, 15m',
  ])
})

t('[UNIT-1] the cores that come with a GPU count as charged', () => {
  const capacity = cluster({ unit: { cores: 1, cores_per_gpu: 4 } }, { gpusTotal: 1 })
  const charged = targetsOf(capacity, []).map(({ coresCharged }) => coresCharged)
  assert.equal(charged, [1, 4])
})

t('a route that no task can take is reported', () => {
  const absent = { ...cluster(), queues: [], reasons: ['Slurm has no partition x'] }
  const [, shadowed, missing] = routed([[]], [[{ quantity: 'cores', min: 2 }]], [[], absent])
  assert.match(shadowed!, /earlier routes take all its tasks/)
  assert.equal(missing, 'route 3: Slurm has no partition x')
})

const site: Promises = {
  jobsDirectory: '/shared',
  isBatch: true,
  hasSandbox: false,
  bubblewrap: false,
  memoryEnforced: false,
  imageRuntime: undefined,
  containerPrograms: [],
  program: '',
  arch: 'x86_64',
  platform: { libc: '2.36', distribution: 'debian-12', cpu_features: ['avx', 'avx2'] },
  nodeFeatures: [],
}
const [plain, withGpu] = targetsOf(cluster({}, { gpusTotal: 1 }), [])
const [unknownMemory] = targetsOf(cluster({ lacksMemory: true }), [])
const [unweighted] = targetsOf(cluster({ ignoresNice: true }), [])
const unit = { cores: 1, nodes: [{ cores: 64, memory_mib: 256 * 1024 }] }
const [wholeNodes] = targetsOf(cluster({ unit }), [])
const account = { name: 'grid1', uid: 2001, gid: 2001, home: '/', groups: [] }

function embedded(given: Partial<NonNullable<Promises['isolation']>>): Partial<Promises> {
  const isolation = { sandbox: 'bubblewrap', memoryKeptBy: 'sampling', connected: true } as const
  const hasSandbox = given.sandbox !== 'none'
  return { isBatch: false, hasSandbox, isolation: { ...isolation, ...given } }
}

const cases: readonly (readonly [string, string, RegExp, Partial<Promises>?, Target?])[] = [
  ['directory', 'write 0 \nexecute 126 Permission denied', /^problem cannot run .*denied → .*exec/],
  ['account', 'user grid1\nuid 3001', /^problem .*uid 3001.* → .*same IDs/],
  ['account', 'user grid1\nuid 2001\nreads_keys yes', /^problem .*keys/],
  ['isolation', '', /^ok no sandbox: .*loopback.*job account.*recorder/, { bubblewrap: true }],
  ['isolation', '', /^ok no sandbox: .*no checked jobs/],
  ['isolation', '', /^ok guests see only .* with outbound/, embedded({})],
  [
    'isolation',
    '',
    /^note .*without outbound connections \(absent\) → install slirp4netns/,
    embedded({ connected: false, outboundFault: 'absent' }),
  ],
  [
    'isolation',
    '',
    /^note no sandbox \(denied\): .*loopback.* → .*user namespaces/,
    embedded({ sandbox: 'none', sandboxFault: 'denied' }),
  ],
  ['programs', 'recorder 1 ', /^problem tasks cannot be recorded/, { bubblewrap: true }],
  [
    'programs',
    'recorder 127 ',
    / → install cc$/,
    { bubblewrap: true, missingRecorder: 'install cc' },
  ],
  ['programs', 'missing ps', /^note without ps.*account pool/, { isBatch: true }],
  ['bubblewrap', 'userns 1 No space left', /^note .*not installed; user namespaces are disabled/],
  ['bubblewrap', 'bwrap 0 \nview 125 no env', /^problem .*no env.* = false/, { bubblewrap: true }],
  ['bubblewrap', 'view_userns 0 \nview_setuid 0 ', /^note .* → .*scheduler\.apptainer = "userns"$/],
  ['bubblewrap', 'view_setuid 0 ', /^problem .*false and .* = "setuid"$/, { bubblewrap: true }],
  [
    'bubblewrap',
    'view_setuid 255 no sandbox',
    /^note .*Apptainer fails: no sandbox → .*bind paths/,
  ],
  ['apptainer', 'view_setuid 0 ', /^ok .*setuid/, { apptainer: 'setuid' }],
  ['apptainer', 'view_userns 0 \nview_setuid 0 ', /^note .*"userns"/, { apptainer: 'setuid' }],
  ['apptainer', 'view_userns 1 no\nview_setuid 0 ', /^problem .*"setuid"/, { apptainer: 'userns' }],
  ['apptainer', '', /^problem .*not installed → .*PATH.*"none"/, { apptainer: 'userns' }],
  ['apptainer', 'apptainer 0 \nview_setuid 0 ', /^problem images/, { imageRuntime: 'apptainer' }],
  ['programs', 'missing nsenter', /^note without nsenter/, { apptainer: 'userns' }],
  ['images', 'change_root 1 no\nchange_root 0 ', /^ok/, { imageRuntime: 'bubblewrap' }],
  ['images', 'change_root 1 no', /^problem .* → .*data\.images/, { imageRuntime: 'bubblewrap' }],
  ['apptainer', '', /^problem .*not installed → .*data\.images/, { imageRuntime: 'apptainer' }],
  ['apptainer', 'apptainer 124 ', /^problem .*no response/, { containerPrograms: ['apptainer'] }],
  ['apptainer', 'apptainer 0 apptainer version 1.3.4', /^note .*software_apptainer = "1\.3\.4"/],
  ['modules', 'module cc/12', /^note not compared: .* → probe again/, { isDetecting: true }],
  ['program', 'program_found /sw/gridnode', /^note .*scheduler\.program = "\/sw\/gridnode"/],
  [
    'program',
    'program 127 not found',
    /^problem \/x fails .*scheduler\.program/,
    { program: '/x' },
  ],
  ['program', 'program 0 \nport 124 ', /^problem .*port/, { program: '/x' }],
  ['platform', 'libc glibc 2.39\narch x86_64', /^ok/],
  ['platform', 'libc glibc 2.28\ncpu_flags : avx', /libc = "2\.28" and .*cpu_features = \["avx"\]/],
  ['platform', 'cpu_flags : avx', /^ok/, { nodeFeatures: ['avx2'] }],
  ['gpus', 'gpu GPU 0: NVIDIA A100 (UUID: x)', /^ok sees NVIDIA A100/, {}, withGpu!],
  ['gpus', 'gpu GPU 0: NVIDIA A100 (UUID: x)', /^note .*ConstrainDevices/],
  ['gpus', 'gpu_variable 0\nnvidia_smi 9 no driver', /^problem .*no driver/, {}, withGpu!],
  ['gpus', 'gpu_variable ', /^problem .*sees none/, {}, withGpu!],
  ['memory', 'memory_limit max\nmemory_limit 268435456', /^note .*memory_enforced = true/],
  ['memory', 'memory_limit 68719476736', /^note .*enforced = false/, { memoryEnforced: true }],
  ['memory', 'ulimit_kib 1024', /^problem .*may use 1 MiB/],
  ['node_memory', 'node_kib 1024000', /^note .*RealMemory=950/, {}, unknownMemory!],
  ['priority', '', /^note .*do not yield.*priority\/basic/, {}, unweighted!],
  ['cores', 'cores_allocated 128\ncores_usable 128', /^note .*allocated 128, but .* charges 1 /],
  ['cores', 'cores_allocated 64', /^ok .*allocated 64, charges 64/, {}, wholeNodes!],
  ['clock', 'clock 1500', /^ok/],
  ['clock', 'clock 2120', /^problem .* 2m ahead/],
]

for (const [check, lines, expected, promised, target = plain!] of cases) {
  t(`${check}: ${JSON.stringify(lines)} is ${expected.source}`, () => {
    const { result, text, todo } = judge({
      report: parseReport(`${lines}\n`),
      target,
      account,
      site: { ...site, ...promised },
      period: { fromEpochMs: 1_000_000, untilEpochMs: 2_000_000 },
    }).find((one) => one.check === check)!
    assert.match(`${result} ${text} → ${todo}`, expected)
  })
}
