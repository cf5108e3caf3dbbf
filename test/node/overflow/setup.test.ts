// Tests how overflow reads slurm.conf, sizes the proxy nodes and derives their configuration.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { conflictsOf, unsupportedOf, warningsOf } from '../../../node/overflow/setup/conflicts.ts'
import { confLines, planLayout, type Offer } from '../../../node/overflow/setup/layout.ts'
import { privateConf, readSlurmConf } from '../../../node/overflow/setup/slurm-conf.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('overflow: setup')
const settings = { partition: 'grid', nodes: ['grid1', 'grid2'], port: 6830, address: 'head' }
const confOf = (...lines: string[]) => ({ lines, files: ['slurm.conf'], checksum: 0 })
const clusterOf = (...lines: string[]) => ({ conf: confOf(...lines), release: 2411, nodes: [] })
const offer: Offer = {
  coresTotal: 400,
  coresPerTaskMax: 200,
  gpusTotal: 4,
  attributes: { gpu_models: 'a100,v100', cpu_features: 'avx2 avx512f' },
}

t('the private file has the included settings and the checksum, but runs no programs', (ctx) => {
  const directory = ctx.tmp()
  const write = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text)
    return join(directory, name)
  }
  write(
    'lab.conf',
    'NodeName=n1 \\\n CPUs=4 # größer\nprolog = /a KillWait=9\nRebootProgram="/b now"',
  )
  const conf = readSlurmConf(
    write(
      'slurm.conf',
      'ClusterName=Lab\ninclude %c.conf\nPrologFlags=X11\nTaskPlugin=task/cgroup\nslurmddebug=9\n',
    ),
  )
  const own = readSlurmConf(write('own.conf', privateConf(conf, { SlurmdDebug: 'error' })))
  assert.equal(own.lines, [
    'ClusterName=Lab',
    'NodeName=n1  CPUs=4',
    'KillWait=9',
    'PrologFlags=Alloc',
    'SlurmdDebug=error',
  ])
  assert.equal(own.checksum, conf.checksum)
  assert.throws(() => readSlurmConf(write('loop.conf', 'Include loop.conf\n')), /includes itself/)
})

t('the nodes follow the offers, and stay the same while a site is down', () => {
  const cluster = clusterOf('GresTypes=gpu')
  const layout = planLayout(cluster, [offer], {})
  assert.equal(layout, {
    nodeCount: 2,
    cpusPerNode: 512,
    fillerCount: 0,
    features: ['gridnode-proxy', 'avx2', 'avx512f', 'avx512'],
    gpuModels: ['a100', 'v100'],
  })
  const later = clusterOf('GresTypes=gpu', ...confLines(cluster, layout, settings))
  assert.equal(planLayout(later, [], { previous: { ...settings, cpusPerNode: 512 } }), layout)
  assert.equal(conflictsOf(settings, later.conf), [])
})

t('an offer cannot add settings to slurm.conf, or unbounded nodes', () => {
  const attributes = { gpu_models: 'a\nProlog=/x,4090', cpu_features: 'avx2 bigmem\nProlog=/x' }
  const hostile = { ...offer, coresTotal: 2 ** 50, attributes }
  assert.equal(planLayout(clusterOf('GresTypes=gpu'), [hostile], {}), {
    nodeCount: 8,
    cpusPerNode: 4096,
    fillerCount: 0,
    features: ['gridnode-proxy', 'avx2'],
    gpuModels: ['other'],
  })
})

t('the nodes omit the features of node sets, and GPUs that Slurm would reject', () => {
  const cluster = clusterOf('NodeSet=fast Feature=avx512f')
  const { features, gpuModels } = planLayout(cluster, [offer], {})
  assert.equal([features, gpuModels], [['gridnode-proxy', 'avx2', 'avx512'], []])
  assert.match(warningsOf(settings, cluster.conf, [offer]).join(), /add gpu to GresTypes/)
})

t('setup rejects shared nodes, used names and the allocation of whole nodes', () => {
  for (const [line, reason] of [
    ['PartitionName=DEFAULT nodes=all', /partition DEFAULT has Nodes=all/],
    ['PartitionName=DEFAULT MaxNodes=1 AllowGroups=a\nPartitionName=grid', /inherit maxnodes;/],
    ['NodeSet=every Nodes=ALL', /node set every/],
    ['PartitionName=grid Nodes=n1', /the name grid is in use/],
    ['NodeName=grid[2-9]', /node grid2 exists/],
    ['JobSubmitPlugins=lua,all_partitions', /plugin all_partitions selects grid/],
    ['JobSubmitPlugins=job_submit/partition', /plugin job_submit.partition selects grid/],
  ] as const) {
    assert.match(conflictsOf(settings, confOf(...line.split('\n'))).join(), reason)
  }
  assert.match(
    unsupportedOf(confOf('SelectType = select/linear')).join(),
    /requires select\/cons_tres/,
  )
})
