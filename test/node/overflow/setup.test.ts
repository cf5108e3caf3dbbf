// Tests how overflow reads slurm.conf, sizes the proxy nodes and derives their configuration.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { conflictsOf, unsupportedOf, warningsOf } from '../../../node/overflow/setup/conflicts.ts'
import { confLines, planLayout, type Offer } from '../../../node/overflow/setup/layout.ts'
import {
  parseReport,
  probeText,
  reportDifferences,
  requestDifferences,
} from '../../../node/overflow/setup/self-test/probe.ts'
import { privateConf, readSlurmConf } from '../../../node/overflow/setup/slurm-conf.ts'
import { read } from '../../docs/pages.ts'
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

t('the manual shows the generated lines', () => {
  const small = { coresTotal: 64, coresPerTaskMax: 32, gpusTotal: 0, attributes: {} }
  const page = read('docs/admin/overflow.md').replaceAll(/\\\n +/g, '')
  assert.equal(
    [...page.match(/(?<=^ {4})\w+Name=.*/gm)!],
    confLines(clusterOf(), planLayout(clusterOf(), [small], {}), settings),
  )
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

t("[PROXY-10] the lines keep the administrator's additions, and access concerns only grid", () => {
  const linesOf = (...lines: string[]) =>
    confLines(clusterOf(...lines), planLayout(clusterOf(), [offer], {}), settings)
  const [node, consent, proxies] = linesOf()
  const kept = linesOf(
    'PartitionName=grid PriorityTier=0 state=up AllowGroups="a b" Qos=far Hidden=YES',
  )
  assert.equal(kept, [
    node,
    `${consent} AllowGroups="a b" Qos=far Hidden=YES`,
    `${proxies} Qos=far`,
  ])
  assert.equal(linesOf(...kept), kept)
  assert.equal(linesOf(kept[1]!, proxies!)[2], proxies)
})

t('[PROXY-11] the self-test names the requests and the values that differ', () => {
  const job = { id: 7, cores: 1, nodes: 1, gpus: 0, memoryMib: 100, limitMinutes: 3 }
  const sent = { cores: 4, memoryMib: 200, walltimeSeconds: 180 }
  assert.equal(requestDifferences([job, { ...job, memoryMib: 200 }], sent), [
    'it requested 4 cores instead of 1',
  ])
  const common = `input=${probeText}\nSELF_TEST=${probeText}\n`
  const home = parseReport(`${common}argument=${probeText}\nSLURM_JOB_ID=8\nSLURM_NTASKS=1`)
  const forwarded = parseReport(`${common}argument=two\nSLURM_JOB_ID=7`)
  assert.equal(reportDifferences(job, { home, forwarded }), [
    `argument is 'two' instead of '${probeText}'`,
    "SLURM_NTASKS is '' instead of '1'",
  ])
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
    ['PartitionName=grid-proxy Nodes=n1', /the name grid-proxy is in use/],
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
