// [HANDLE-4] Predicts Slurm's record of a script, so that `quote` can plan it as the agent of a proxy would.

import { realpathSync } from 'node:fs'
import { userInfo } from 'node:os'
import { resolve } from 'node:path'
import {
  emptyFields,
  hasFeatures,
  minutesOf,
  wholeNodesMax,
} from '../../../node/overflow/slurm-job.ts'
import { proxyStayOf } from '../../../protocol/handling/handling.ts'
import { sbatchComponents } from '../../../protocol/scripts/slurm/script.ts'
import type { Context } from '../../base/command.ts'
import { staying } from '../../base/failure.ts'
import { ownUmask } from '../../base/file-modes.ts'
import { captureRealCommand, findRealCommand } from '../../base/real-command.ts'
import type { TravelPlan } from '../../batch/native/native-records.ts'
import { attempt } from '../../submit/local-paths.ts'
import { siteDefaults } from '../../submit/site-defaults.ts'
import type { Start } from './forecast.ts'
import { defaultMemory } from './job-request.ts'
import { planOf } from './plan.ts'

export interface OverflowPartition {
  readonly name: string
  readonly nodes: number
  readonly features: readonly string[]
  /** Exclusive jobs can share a proxy node. */
  readonly isShared: boolean
}

/** Returns undefined if Slurm has no such partition, and `unknown` if it does not respond. */
export async function findOverflowPartition({
  terminal,
}: Context): Promise<OverflowPartition | 'unknown' | undefined> {
  const path = findRealCommand(terminal, 'sinfo')
  if (path === undefined) return undefined
  const args = ['--all', '--local', '--noheader', '--Node', '--format=%R|%N|%f|%h|%G']
  const { code, out } = await captureRealCommand(terminal, path, args)
  if (code !== 0) return 'unknown'
  const rows = out
    .toString()
    .split('\n')
    .map((line) => line.trim().split('|'))
  const names = new Set(rows.map(([name]) => name))
  const name = [...names].find((one) => names.has(`${one}-proxy`))
  const nodes = rows.filter(([one]) => one === name)
  if (!name) return undefined
  const [, , , sharing = '', gres] = rows.find(([one]) => one === `${name}-proxy`)!
  const isShared = /^FORCE:(?!1$)/.test(sharing) && gres === '(null)'
  return { name, nodes: nodes.length, features: nodes[0]![2]!.split(','), isShared }
}

/** @throws CommandFailure if the job would stay */
export async function previewOverflow(
  context: Context,
  partition: OverflowPartition,
  job: { readonly script: string; readonly args: readonly string[] },
): Promise<TravelPlan> {
  const [given = new Map<string, string>(), ...others] = sbatchComponents(job.script)
  const start = predictedStart(context, given, { ...job, isHeterogeneous: others.length > 0 })
  const { fields } = start.job
  const nodes = Number(fields.NumNodes)
  const { gid } = userInfo()
  const hasComputePartition = given.get('partition') !== partition.name
  const stay = proxyStayOf({
    isSerialAtHome: hasComputePartition && given.get('array')?.endsWith('%1') === true,
    hasPrimaryGroup: process.getgid?.() === gid,
    namesNodes: given.has('nodelist') || given.has('nodefile'),
    nodes,
    wholeNodes: fields.Exclusive === 'NODE' ? nodes : 0,
    wholeNodesMax: wholeNodesMax(partition.nodes, partition.isShared),
    proxyNodes: partition.nodes,
    proxiesHaveFeatures: hasFeatures(partition.features, fields.Feature),
  })
  if (stay) throw staying(stay.cause, stay.text)
  const planner = { context, partition: partition.name, slurm: { partitions: async () => [] } }
  const candidate = {
    id: 0,
    key: '',
    start,
    hasComputePartition,
    submittedEpochMs: context.terminal.nowEpochMs(),
  }
  return planOf(planner, candidate, await siteDefaults(context))
}

function predictedStart(
  { terminal }: Context,
  given: ReadonlyMap<string, string>,
  job: { script: string; args: readonly string[]; isHeterogeneous: boolean },
): Start {
  const value = (name: string, otherwise = ''): string => given.get(name) ?? otherwise
  const count = (name: string): number => Number.parseInt(value(name)) || 0
  const perNode = count('ntasks-per-node')
  const nodes = Math.max(1, count('nodes'), Math.ceil(count('ntasks') / (perNode || Infinity)))
  const WorkDir = resolve(terminal.cwd, value('chdir'))
  const fields = {
    ...emptyFields,
    JobID: '0',
    Name: value('job-name', 'job'),
    WorkDir,
    Requeue: given.has('no-requeue') ? '0' : '1',
    NumNodes: String(nodes),
    NumTasks: String(count('ntasks') || nodes * (perNode || 1)),
    'cpus-per-task': value('cpus-per-task', '1'),
    MinMemory: value('mem', value('mem-per-cpu', defaultMemory)),
    MinTmpDisk: value('tmp', '0'),
    Exclusive: given.get('exclusive') === '' ? 'NODE' : 'NO',
    Feature: value('constraint'),
    'tres-per-node': given.has('gpus-per-node') ? `gpu:${value('gpus-per-node')}` : value('gres'),
    'tres-per-job': given.has('gpus') ? `gpu:${value('gpus')}` : '',
    Licenses: value('licenses'),
    Reservation: value('reservation'),
    HetJobID: job.isHeterogeneous ? '0' : '',
    Container: value('container'),
    BurstBuffer: value('bb', value('bbf')),
  }
  const directory = attempt(() => realpathSync(WorkDir)) ?? WorkDir
  const stdout = resolve(directory, value('output', 'slurm-%j.out'))
  const stderr = resolve(directory, value('error', stdout))
  const launch = {
    script: Buffer.from(job.script),
    args: job.args,
    env: {
      ...(terminal.env as Record<string, string>),
      ...(given.has('export') && { SLURM_EXPORT_ENV: value('export') }),
      ...(given.has('mem-per-cpu') && { SLURM_MEM_PER_CPU: String(count('mem-per-cpu')) }),
    },
    umask: ownUmask(),
    directory,
    files: { stdin: value('input', '/dev/null'), stdout, stderr },
    empty: [],
  }
  return { job: { fields, minutes: minutesOf(value('time')) }, launch }
}
