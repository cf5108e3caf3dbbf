// Tests how overflow reads slurm.conf, sizes the proxy nodes and derives their configuration.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { conflictsOf, unsupportedOf, warningsOf } from '../../../node/overflow/setup/conflicts.ts'
import { effectsOf, gainOfResize } from '../../../node/overflow/setup/effects.ts'
import { excessOf } from '../../../node/overflow/setup/excess.ts'
import { confLines, planLayout, type Offer } from '../../../node/overflow/setup/layout.ts'
import {
  parseReport,
  probeText,
  reportDifferences,
  requestDifferences,
} from '../../../node/overflow/setup/self-test/probe.ts'
import { privateConf, readSlurmConf } from '../../../node/overflow/setup/slurm-conf.ts'
import { emptyFields } from '../../../node/overflow/slurm-job.ts'
import { proxyStayOf } from '../../../protocol/handling/handling.ts'
import { read } from '../../docs/pages.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('overflow: setup')
const settings = {
  partition: 'grid',
  nodes: ['grid1', 'grid2'],
  port: 6830,
  address: 'head',
  proxiesMax: 500,
}
const confOf = (...lines: string[]) => ({ lines, files: ['slurm.conf'], checksum: 0 })
const clusterOf = (...lines: string[]) => ({ conf: confOf(...lines), release: 2411, nodes: [] })
const offer: Offer = {
  coresTotal: 400,
  coresPerTaskMax: 200,
  memoryMibTotal: 6_000,
  memoryMibPerTaskMax: 3_000,
  gpusTotal: 4,
  attributes: { gpu_models: 'a100,v100', cpu_features: 'avx2 avx512f' },
}
const small: Offer = {
  coresTotal: 64,
  coresPerTaskMax: 32,
  memoryMibTotal: 131_072,
  memoryMibPerTaskMax: 65_536,
  attributes: {},
}
const nodes = ['n1', 'n2'].map((name) => {
  const size = { cpus: 32, memoryMib: 65_536, gres: '' }
  return { name, partition: 'main', state: 'idle', features: [], reason: '', ...size }
})
const unsharedLines = [
  'NodeName=grid[1-2] NodeAddr=head,head Port=[6830-6831] CPUs=256 Sockets=1 CoresPerSocket=256 ' +
    'ThreadsPerCore=1 RealMemory=16777216 Features=gridnode-proxy',
  ...['grid State=DOWN', 'grid-proxy State=UP'].map(
    (start) =>
      `PartitionName=${start} Nodes=grid[1-2] PriorityTier=65533 MaxTime=UNLIMITED ` +
      'DefMemPerCPU=1 OverTimeLimit=0 PreemptMode=OFF TRESBillingWeights=CPU=0',
  ),
]
const multifactor = [
  'PriorityType = priority/multifactor',
  'PriorityWeightJobSize = 500',
  'AccountingStorageType = accounting_storage/slurmdbd',
]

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

t('[PROXY-2] with auth/slurm, the nodes leave the socket of sackd alone', () => {
  const shown = (...lines: string[]) => privateConf(confOf(...lines), {}).match(/^AuthInfo=.*/gm)
  assert.equal([...shown('AuthType=auth/slurm')!], ['AuthInfo=disable_sack'])
  assert.equal(
    [...shown('AuthType=auth/slurm', 'AuthInfo=use_client_ids')!],
    ['AuthInfo=use_client_ids,disable_sack'],
  )
  assert.equal(shown('AuthType=auth/munge'), null)
})

t('the manual shows the generated lines', () => {
  const page = read('docs/admin/overflow.md').replaceAll(/\\\n +/g, '')
  assert.equal(
    [...page.match(/(?<=^ {4})\w+Name=.*/gm)!],
    confLines(clusterOf(), planLayout(clusterOf(), [small], {}), settings),
  )
})

t('[PROXY-1] the nodes follow the offers, and stay the same while a site is down', () => {
  const cluster = clusterOf('GresTypes=gpu')
  const layout = planLayout(cluster, [offer], {})
  assert.equal(layout, {
    nodeCount: 2,
    node: { cpus: 200, memoryMib: 3_000, gpus: 4, isShared: true },
    fillerCount: 0,
    features: ['gridnode-proxy', 'avx2', 'avx512f', 'avx512'],
    gpuModels: ['a100', 'v100'],
  })
  const later = clusterOf('GresTypes=gpu', ...confLines(cluster, layout, settings))
  assert.equal(planLayout(later, [], { previous: settings }), layout)
  assert.equal(conflictsOf(settings, later.conf), [])
  assert.match(later.conf.lines[1]!, ' Gres=gpu:a100:4,gpu:v100:4 ')
  const closed = { ...offer, coresPerTaskMax: 0 }
  assert.equal(planLayout({ ...cluster, nodes }, [closed], {}).node.cpus, 32)
})

t('[PROXY-1] proxies share what the cluster lets them share', () => {
  const linesWith = (line: string) =>
    confLines(clusterOf(line), planLayout(clusterOf(line), [small], {}), settings).join('\n')
  assert.match(linesWith('SelectTypeParameters=CR_Core_Memory'), /=65536 [^]*:500 \w+=CR_Core$/)
  assert.match(linesWith('SelectTypeParameters=CR_CPU'), /=65536 [^]*FORCE:500$/)
  assert.match(linesWith('SelectTypeParameters=CR_CPU_Memory'), /=131072 [^]*FORCE:500$/)
  assert.equal(linesWith('PreemptMode=SUSPEND,GANG'), unsharedLines.join('\n'))
  assert.equal(linesWith('PartitionName=open OverSubscribe=YES:2'), unsharedLines.join('\n'))
  assert.match(linesWith('PartitionName=open OverSubscribe=YES:1'), /FORCE:500/)
  const later = clusterOf('PreemptMode=GANG', ...linesWith('').split('\n'))
  const layout = planLayout(later, [small], { previous: settings })
  assert.equal(confLines(later, layout, settings), unsharedLines)
})

t('[PROXY-13] unshared nodes stay until a resize, whose gain is stated', () => {
  const cluster = { ...clusterOf(...unsharedLines), nodes }
  const layout = planLayout(cluster, [small], { previous: settings })
  const resized = planLayout(cluster, [small], { previous: settings, resizes: true })
  assert.equal(confLines(cluster, layout, settings), unsharedLines)
  assert.equal(resized, planLayout(clusterOf(), [small], {}))
  const live = confOf(...multifactor)
  assert.match(
    gainOfResize(cluster, live, { layout, resized }).join(),
    /250 points instead of 348; .* 50% utilization instead of 11%; .* 32 CPUs .* instead of 256$/,
  )
  assert.equal(gainOfResize(cluster, live, { layout: resized, resized }), [])
})

t('[PROXY-13] the effects follow the priority settings, and count a node once', () => {
  const cluster = { ...clusterOf(), nodes: [...nodes, { ...nodes[0]!, partition: 'debug' }] }
  const effects = (...lines: string[]) =>
    effectsOf(cluster, confOf(...lines), planLayout(cluster, [offer], {})).join(' ')
  assert.match(effects(...multifactor), /falls by at most 341 of the 500 .* 464 CPUs instead of 64/)
  assert.match(effects(...multifactor, 'PriorityFavorSmall = Yes'), 'rises by at most 341 ')
  assert.match(effects(...multifactor, 'PriorityFlags = SMALL_RELATIVE_TO_TIME'), 'at most 432 ')
  assert.match(effects('PriorityType = priority/basic'), /^No priority changes.* sinfo counts 464/)
})

t('[PROXY-1] a job that is too large for a proxy node stays, with both sizes', () => {
  const cluster = clusterOf('GresTypes=gpu')
  const conf = confOf(...confLines(cluster, planLayout(cluster, [offer], {}), settings))
  const reasonOf = (fields: object, nodeCount = 1, isMemoryPerCpu = false, sockets = 1) =>
    proxyStayOf({
      hasPrimaryGroup: true,
      namesNodes: false,
      proxiesHaveFeatures: true,
      nodes: nodeCount,
      proxyNodes: 2,
      wholeNodes: 0,
      wholeNodesMax: 1,
      excess: excessOf(
        { ...emptyFields, ...fields },
        { nodes: nodeCount, isMemoryPerCpu, sockets },
        settings,
        conf,
      ),
    })?.text
  const wide = { NumTasks: '101', 'cpus-per-task': '2', MinMemory: '20M' }
  assert.match(reasonOf(wide)!, 'it needs 202 CPUs on one node, and a proxy node has 200')
  assert.equal(reasonOf(wide, 2), undefined)
  assert.match(reasonOf({}, 1, false, 2)!, '2 sockets on one node, and a proxy node has 1')
  assert.match(reasonOf({ ...wide, MinMemory: '30M' }, 2, true)!, /3060 MiB .* has 3000/)
  assert.match(reasonOf({ 'tres-per-job': 'gres/gpu:a100:9' }, 2)!, /5 GPUs .* has 4/)
  assert.equal(reasonOf({ MinMemory: '0', 'tres-per-node': 'gres:gpu:4' }), undefined)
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
  const hostile = {
    ...offer,
    coresTotal: 2 ** 50,
    coresPerTaskMax: 2 ** 40,
    memoryMibPerTaskMax: 2 ** 50,
    gpusTotal: 2 ** 40,
    attributes,
  }
  assert.equal(planLayout(clusterOf('GresTypes=gpu'), [hostile], {}), {
    nodeCount: 8,
    node: { cpus: 4_096, memoryMib: 2 ** 24, gpus: 64, isShared: true },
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
