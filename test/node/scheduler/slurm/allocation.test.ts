// Tests what gridnode expects Slurm to allocate, and how tasks divide the core time of a shared job.

import { shareMs } from '../../../../node/scheduler/batch/packing/core-time.ts'
import { withUnit } from '../../../../node/scheduler/slurm/allocation.ts'
import { parseNodes } from '../../../../node/scheduler/slurm/capacity.ts'
import { fieldsOf } from '../../../../node/scheduler/slurm/settings.ts'
import {
  allocatedFor,
  commonUnit,
  type UnitRequest,
} from '../../../../protocol/rules/market/allocation-unit.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('units of allocation in Slurm')
const nodes = ['n1|main*|idle|0/8/0/8|8192|0|60|', 'n2|main*|idle|0/16/0/16|65536|0|60|'].join('\n')

function unitOf(settings: readonly string[], partition = '', args: readonly string[] = []) {
  const known = {
    config: [...settings, 'SelectType = select/cons_tres'].join('\n'),
    partitions: [fieldsOf(`PartitionName=main ${partition}`)],
    topology: 'main 8 2 2\nmain 16 2 4\n',
    qos: [],
    associations: [],
  }
  return withUnit(parseNodes(nodes)!.queues[0]!, known, { nodes, args, route: undefined }).unit
}

function allocated(unit: ReturnType<typeof unitOf>, request: Partial<UnitRequest> = {}) {
  const found = allocatedFor(
    { tasks: 1, cores: 1, memoryMib: 100, needsOwnJob: false, ...request },
    unit,
  )
  return found && [found.cores, found.tasks, found.millicores]
}

t('[UNIT-1] a task gets all threads of its cores, and cores for its memory', () => {
  assert.equal(unitOf(['SelectTypeParameters = CR_CPU']), undefined)
  const core = unitOf(['SelectTypeParameters = CR_CORE_MEMORY', 'MaxMemPerCPU = 1024'])
  assert.equal(allocated(core), [2, 1, 2_000])
  assert.equal(allocated(core, { cores: 4 }), undefined)
  assert.equal(allocated(core, { memoryMib: 5_000 }), [6, 1, 6_000])
  assert.equal(unitOf(['MaxMemPerCPU = 1024'], 'MaxMemPerCPU=2048')?.memory_mib_per_core, 2_048)
  assert.equal(unitOf(['MaxMemPerCPU = 1024'], 'MaxMemPerNode=2048'), undefined)
  assert.equal(unitOf([], 'SelectTypeParameters=CR_SOCKET'), { cores: 4 })
})

t('[UNIT-1] tasks share the smallest whole node, as far as its cores and memory allow', () => {
  const whole = unitOf([], 'OverSubscribe=EXCLUSIVE')
  assert.equal(unitOf(['SelectType = select/linear']), whole)
  assert.equal(unitOf([], '', ['--exclusive']), whole)
  assert.equal(unitOf([], 'ExclusiveUser=YES', ['--exclusive=user']), undefined)
  assert.equal(allocated(whole), [8, 1, 8_000])
  assert.equal(allocated(whole, { tasks: 12 }), [8, 8, 1_334])
  assert.equal(allocated(whole, { tasks: 12, memoryMib: 4_000 }), [8, 2, 4_000])
  assert.equal(allocated(whole, { tasks: 12, needsOwnJob: true }), [8, 1, 8_000])
  assert.equal(allocated(whole, { memoryMib: 9_000 }), [16, 1, 16_000])
  const chunks = [{ nodes: 2, cores: 1, memory_mib: 100, gpus: 0 }]
  assert.equal(allocated(whole, { tasks: 4, cores: 2, chunks }), [16, 1, 16_000])
  assert.equal(commonUnit([whole, { cores: 2 }]), { cores: 1 })
  assert.equal(commonUnit([whole, undefined]), undefined)
})

t('[UNIT-3] each moment of a job is divided among the tasks that run then', () => {
  const all = [
    [0, 30],
    [0, 60],
    [0, 100],
    [0, 0],
  ] as const
  assert.equal(
    all.map((own) => shareMs(own, all)),
    [10, 25, 65, 0],
  )
  assert.equal(
    shareMs(
      [0, 30],
      [
        [0, 30],
        [0, Infinity],
        [10, Infinity],
      ],
    ),
    5 + 20 / 3,
  )
})
