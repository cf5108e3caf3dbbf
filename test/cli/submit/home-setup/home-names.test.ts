// Tests how the home's names for nodes and GPUs become facts, from the output of sinfo.

import { wholeNode } from '../../../../cli/submit/node-size.ts'
import { homeCpuFeatures } from '../../../../cli/submit/software/home-setup/home-cpu.ts'
import { homeNames } from '../../../../cli/submit/software/home-setup/home-names.ts'
import type { Config } from '../../../../node/config/config.ts'
import { openKnownFacts } from '../../../../node/host/facts/known-facts.ts'
import { parseAllNodeRows, parseNodes } from '../../../../node/scheduler/slurm/capacity.ts'
import { nodeGroupsOf } from '../../../../node/scheduler/slurm/node-kinds.ts'
import type { SharePolicy } from '../../../../protocol/api/quotes.ts'
import { offeredGpuTypes } from '../../../../protocol/rules/jobs/platform/gpu-types.ts'
import { gpuNamed, parseMeaning } from '../../../../protocol/rules/jobs/platform/hardware-names.ts'
import { type Platform } from '../../../../protocol/rules/jobs/platform/job-platform.ts'
import { platformMismatch } from '../../../../protocol/rules/jobs/platform/site-platform.ts'
import { readDirectives } from '../../../../protocol/scripts/directives.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite("the home's names")

const sinfo = [
  ['a1', 'main*', 24, '(null)', 'haswell,ib'],
  ['a2', 'main*', 24, '(null)', 'haswell,ib'],
  ['b1', 'main*', 40, '(null)', 'skylake,new,secure'],
  ['c1', 'main*', 16, '(null)', '(null)'],
  ['g1', 'volta', 32, 'gpu:tesla:4(S:0-1)', 'gpu,v100-32gb'],
  ['g2', 'gpu', 64, 'gpu:a100:4', 'gpu,milan'],
  ['g3', 'gpu', 64, 'gpu:rtx_2080_ti:4', 'gpu,milan,11GB,rtx2080ti'],
  ['g4', 'odd', 8, 'gpu:fast:1', '(null)'],
  ['grid1', 'grid', 256, '(null)', 'gridnode-proxy,haswell'],
]
  .map(([node, queue, cores, gres, features]) =>
    [
      node,
      queue,
      'idle',
      `0/${cores}/0/${cores}`,
      `${cores}000`,
      0,
      'infinite',
      gres,
      '',
      'up',
      '',
      features,
    ].join('|'),
  )
  .join('\n')

function site(directory: string, names: Record<string, string> = {}, kind = 'slurm') {
  const node_names = Object.entries(names).map(([name, text]) => [name, parseMeaning(text)])
  const config = {
    platform: { node_names },
    scheduler: { kind },
    prices: { rows: [] },
  } as unknown as Config
  const known = openKnownFacts({ directory, current: { config }, logger: console })
  const nodeGroups = kind === 'slurm' ? nodeGroupsOf(parseAllNodeRows(sinfo)!) : []
  const offered = known.publish(
    { software: [], cpu_features: ['avx', 'avx2'] },
    { nodeGroups, queues: parseNodes(sinfo, 'main,volta')!.queues },
  )
  const gpus = {
    own: offeredGpuTypes({ gpu_model: 'tesla' }, offered.gpus),
    others: [offeredGpuTypes({ gpu_models: 'v100,v100_32g,2080ti' })],
  }
  const facts = { ...known.read('home', []), gpus }
  const policy = { site: 'home', scheduler: kind, facts } as unknown as SharePolicy
  /** Returns the newest CPU feature and the GPU that other sites need, or why the job stays. */
  const needs = (line: string, isQueued = true): string => {
    const found = homeNames(policy, optionsOf(line), isQueued)!
    if (found.kind === 'stays') return `stays ${found.obstacle.cause!.subject ?? ''}`.trim()
    const { homeCpu, homeGpus = [], ownGpu } = found.options.homeNodes!
    return [homeCpu!.at(-1), ...homeGpus, ownGpu].filter(Boolean).join(' ')
  }
  return {
    known,
    offered,
    facts,
    needs,
    cpu: (line: string) => homeCpuFeatures(policy, optionsOf(line)).at(-1),
  }
}

function optionsOf(line: string) {
  const read = readDirectives(`#!/bin/sh\n${line.replace(/^-/, '#SBATCH -')}\n`, {})
  if (!read.ok) throw new Error(JSON.stringify(read.refusal.faults))
  return read.value.options
}

t('[FACT-5] a name becomes CPU features or a GPU, or keeps the job', (ctx) => {
  const { needs } = site(ctx.tmp())
  const expected = {
    '-C haswell': 'avx2',
    '-C skylake': 'avx512vl',
    '-C "haswell|skylake"': 'avx2',
    '-C "[skylake|secure]"': 'avx512vl',
    '-C "haswell&ib"': 'stays ib',
    '-C "haswell|skylake&new"': 'stays',
    '-C "haswell*2"': 'stays',
    '-C icelake': 'stays icelake',
    '-C haswell -w a1': 'stays',
    '--gres=nvme:100': 'stays nvme',
    '-C gpu': 'stays gpu',
    '-p gpu -C gpu -G 1': 'any:nvidia:40 any:nvidia:11',
    '-C 11GB -G 1': 'any:nvidia:11',
    '-C "v100-32gb|rtx2080ti" -G 1': 'any:v100:32 any:2080ti:11',
    '-x a1': '',
    '-p gpu -c 2 --exclusive': 'stays gpu',
    '-p volta': 'stays volta',
    '-p main': '',
    '--tmp=48g': 'stays tmp',
    '-p volta -G 1': 'any:nvidia:32 any:unknown:0',
    '--gres=gpu:tesla:1': 'v100_32g:v100:32',
    '--gres=gpu:a100:1 -C milan': 'sha_ni a100:a100:40',
    '--gres=gpu:fast:1': 'stays fast',
    '--gres=gpu:elsewhere:1': '',
  }
  assert.equal(Object.fromEntries(Object.keys(expected).map((one) => [one, needs(one)])), expected)
  assert.equal(needs('--gres=gpu:tesla:1', false), 'any:v100:32 tesla')
})

t('[FACT-5] the administrator adds and corrects translations', (ctx) => {
  const names = {
    ib: 'any',
    nvme: 'any',
    new: 'icelake',
    fast: 'gpu:a100-80gb',
    volta: 'any',
    gpu: 'home',
  }
  const { needs } = site(ctx.tmp(), names)
  assert.equal(
    [
      '-C haswell,ib',
      '--gres=nvme:9 -C skylake',
      '-C new',
      '-G fast:1',
      '-p volta -G 1',
      '-p gpu',
    ].map((one) => needs(one)),
    ['avx2', 'avx512vl', 'avx512_vnni', 'a100:a100:80', '', 'stays gpu'],
  )
})

t('[FACT-5] only the administrator translates a node, a disk, or a GPU to other models', (ctx) => {
  const names = { a1: 'haswell', g1: 'gpu:v100', tmp: 'any', rtx_2080_ti: 'gpu:11gb', odd: 'any' }
  const { needs } = site(ctx.tmp(), names)
  const expected = {
    '-w a1': 'avx2',
    '-w a1,a2': 'stays',
    '-w g1': 'stays g1',
    '--tmp=48g': '',
    '-G rtx_2080_ti:1': 'any:nvidia:11',
    '-p odd': '',
  }
  assert.equal(Object.fromEntries(Object.keys(expected).map((one) => [one, needs(one)])), expected)
})

t('[FACT-5] at other schedulers, a name has its usual meaning', (ctx) => {
  for (const [kind, line, expected] of [
    ['pbs', '#PBS -l select=1:ncpus=2:model=bro', 'avx2'],
    ['pbs', '#PBS -l select=1:host=rome', 'stays'],
    ['torque', '#PBS -l nodes=1:ppn=2:skylake', 'avx512vl'],
    ['lsf', '#BSUB -R "select[haswell || skylake]"', 'avx2'],
    ['grid-engine', '#$ -l cpu_arch=broadwell', 'avx2'],
    ['grid-engine', '#$ -l fabric=edr', 'stays fabric=edr'],
  ] as const)
    assert.equal([line, site(ctx.tmp(), {}, kind).needs(line)], [line, expected])
})

t("[FACT-4] the processor is that of the job's nodes, and a host excludes lesser ones", (ctx) => {
  const directory = ctx.tmp()
  const { cpu, known, offered } = site(directory)
  assert.equal(['-c 1', '-C skylake', '-p gpu'].map(cpu), ['avx2', 'avx512vl', 'sha_ni'])
  assert.ok(offered.cpu_features!.includes('avx512f'))
  assert.equal(known.nodesWithout(['avx2']), [])
  assert.equal(known.nodesWithout(['avx2', 'avx512f']), ['a1', 'a2', 'c1', 'g1'])
  known.keep({ nodes: [{ name: 'c1', cpu: ['avx'] }] })
  const restarted = site(directory)
  assert.equal(restarted.cpu('-c 1'), 'avx')
  assert.equal(restarted.known.nodesWithout(['avx2']), ['c1', 'g1'])
})

t('[FACT-7] a whole node is the most common one that the job selects', (ctx) => {
  const { facts } = site(ctx.tmp())
  assert.equal(
    ['-p grid', '-C skylake', '-p gpu'].map((line) => wholeNode(facts, optionsOf(line))),
    [24, 40, 64].map((cores) => ({ cores, memoryMib: cores * 1_000 })),
  )
})

t(
  '[FACT-3] [FACT-6] a host needs the memory of the GPU, and must state that it has additions',
  () => {
    const mismatch = (needs: Platform, more = {}) =>
      platformMismatch(needs, {
        attributes: { gpu_model: 'a100' },
        modules: 'none',
        ...more,
      })?.detail
    assert.equal(mismatch({ home_gpus: ['a100:a100:40'] }), undefined)
    assert.match(mismatch({ home_gpus: ['a100:a100:80'] })!, 'lacks the GPU a100 with 80 GB')
    assert.equal(mismatch({ home_gpus: ['a100:a100:80'] }, { gpus: ['a100:a100:80'] }), undefined)
    const mixed = { attributes: { gpu_models: 't4,a100' }, gpus: ['t4:t4:16', 'a100:a100:40'] }
    assert.equal(mismatch({ home_gpus: ['any:nvidia:11'] }, mixed), undefined)
    assert.match(mismatch({ home_gpus: ['any:nvidia:32'] }, mixed)!, 'nvidia with 32 GB')
    assert.equal(
      mismatch({ home_gpus: ['any:nvidia:32'] }, { ...mixed, chooses_gpus: 1 }),
      undefined,
    )
    assert.match(mismatch({ home_gpus: ['any:amd:16', 'any:unknown:0'] })!, 'amd')
    assert.equal(
      mismatch({ home_gpus: ['any:amd:16', 'any:unknown:0'] }, { attributes: {} }),
      undefined,
    )
    assert.match(mismatch({ additions: 1 })!, 'prologs')
    assert.equal(mismatch({ additions: 1 }, { additions: 1 }), undefined)
    assert.equal(
      ['NVIDIA H100 80GB HBM3', 'NVIDIA RTX A4000', 'a100_1g.10gb', 'm4000', 'v100l'].map(gpuNamed),
      [
        { model: 'h100', memoryGb: 80 },
        { model: 'a4000', memoryGb: 16 },
        undefined,
        undefined,
        undefined,
      ],
    )
  },
)
