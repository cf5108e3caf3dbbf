// Tests the limits that are derived from Slurm's partitions, QOS and associations.

import { parseNodes } from '../../../../node/scheduler/slurm/capacity.ts'
import { withPolicy, type Selection } from '../../../../node/scheduler/slurm/policy.ts'
import { fieldsOf } from '../../../../node/scheduler/slurm/settings.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('slurm: limits of a job')
const node = (name: string, memory: number, features = '(null)'): string =>
  `${name}|main*|idle|0/8/0/8|${memory}|0|1-00:00:00|(null)|(null)|up|UNLIMITED|${features}|\n`
const record = (text: string) =>
  new Map(text.split(' ').map((pair) => pair.split(/=(.*)/s).slice(0, 2) as [string, string]))

function queueWith(
  { config = '', partition = '', qos = [] as string[], associations = [] as string[] },
  selection: Selection = {},
) {
  const settings = {
    config: `${config}\nAccountingStorageEnforce = associations,limits\n`,
    partitions: [fieldsOf(`PartitionName=main ${partition}`)],
    qos: qos.map(record),
    associations: associations.map((one) => record(`Account=grid User=job Partition= ${one}`)),
  }
  return withPolicy(parseNodes(node('n1', 16_000))!.queues[0]!, settings, selection)
}

const hoursOf = (...given: Parameters<typeof queueWith>): number =>
  queueWith(...given).walltimeSecondsMax / 3_600

t('[SELECT-3] the first level that defines a limit determines it', () => {
  const qos = [
    'Name=part MaxWall=03:00:00',
    'Name=normal MaxWall=02:00:00',
    'Name=over MaxWall=05:00:00 Flags=OverPartQOS',
    'Name=none',
  ]
  const associations = ['QOS=normal,over,none MaxWall=01:00:00']
  assert.equal(hoursOf({ qos, associations, partition: 'QoS=part' }), 3)
  assert.equal(hoursOf({ qos, associations, partition: 'QoS=part' }, { qos: 'over' }), 5)
  assert.equal(hoursOf({ qos, associations }), 2)
  assert.equal(hoursOf({ qos, associations }, { qos: 'none' }), 1)
})

t('[SELECT-3] a QOS exceeds the time limit of its partition only with the flag', () => {
  const qos = ['Name=a MaxWall=7-00:00:00', 'Name=b MaxWall=7-00:00:00 Flags=PartitionTimeLimit']
  assert.equal([hoursOf({ qos }, { qos: 'a' }), hoursOf({ qos }, { qos: 'b' })], [24, 168])
})

t('[SELECT-3] the most permissive limit applies if the QOS or the association is not known', () => {
  const qos = ['Name=normal MaxWall=02:00:00 MinTRES=cpu=2', 'Name=long MaxWall=09:00:00']
  const filtered = { qos, associations: ['QOS=normal,long'], config: 'JobSubmitPlugins = lua' }
  assert.equal(queueWith(filtered).limits, [
    { quantity: 'walltime', max: 32_400, source: 'QOS long' },
  ])
  const associations = ['MaxWall=01:00:00', 'Account=other']
  assert.equal([hoursOf({ associations }), hoursOf({ associations }, { account: 'grid' })], [24, 1])
  assert.equal(hoursOf({ qos }), 24)
  const two = ['QOS=normal', 'Account=other QOS=long']
  assert.equal(hoursOf({ qos, associations: two, partition: 'AllowQos=normal' }), 2)
})

t('[SELECT-3] limits on resources reduce the offered sizes, and totals the slots', () => {
  const qos = ['Name=normal MaxTRES=cpu=4,mem=1.50G MaxTRESPU=gres/gpu=2 MaxJobsPU=3']
  const queue = queueWith({ qos, associations: ['QOS=normal', 'User= GrpTRES=cpu=6'] })
  assert.equal([queue.coresPerNodeMax, queue.memoryBytesPerNodeMax], [4, 1_536 * 2 ** 20])
  assert.equal(queue.running, { jobs: 3, cores: 6, gpus: 2 })
})

t('a job that requests no memory is limited to the default memory', () => {
  const { limits } = queueWith({ config: 'DefMemPerCPU = 500' }, { hasDefaultMemory: true })
  assert.equal(limits, [
    { quantity: 'coreMemory', max: 500, source: 'the default memory of partition main' },
  ])
})

t('nodes without RealMemory are offered, and a constraint selects the offered nodes', () => {
  const [queue] = parseNodes(node('n1', 1))!.queues
  assert.equal([queue!.memoryBytesPerNodeMax, queue!.lacksMemory], [32 * 2 ** 30, true])
  const text = node('n1', 100, 'a,b') + node('n2', 100, 'a') + node('n3', 100)
  const counts = ['a', 'a&b', 'b|c', '[a*1&b*1]', 'c'].map(
    (one) => parseNodes(text, 'main', one)!.nodesTotal,
  )
  assert.equal(counts, [2, 1, 1, 3, 0])
  assert.equal(parseNodes(text, 'main', 'c')!.reasons, [
    'no node in Slurm partition main has the features c',
  ])
})

t('a nice value has no effect with the multifactor plugin and no weights', () => {
  const multifactor =
    'PriorityType = priority/multifactor\nPriorityWeightAge = 0\nPriorityWeightTRES ='
  const configs = [
    `${multifactor} (null)`,
    `${multifactor} CPU=10`,
    'PriorityType = priority/basic',
  ]
  assert.equal(
    configs.map((config) => queueWith({ config }).ignoresNice),
    [true, undefined, undefined],
  )
})
