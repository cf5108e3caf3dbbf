// Observes and controls users' own Grid Engine jobs.

import { formatRanges } from '../../../protocol/base/ranges.ts'
import { readArguments } from '../../../protocol/scripts/directives.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { BatchRow } from '../batch/dialect.ts'
import { failed, unreadable } from '../batch/shell.ts'
import { isUnreachable, parseAccounting, parseJobs } from '../grid-engine/output.ts'
import { gridEngineJobStart } from './job-start.ts'
import {
  cancelPlaceholders,
  listedRow,
  type NativeDialect,
  type NativeShell,
  type NativeTarget,
  type TaskRequest,
} from './native-dialect.ts'

/** qacct reads its entire file for each call, and accepts one user. */
const usersPerRound = 16
const settingLines =
  /^(job_name|job_args|cwd|merge|env_list|std\w+_path_list|hard[ _]resource_list|parallel environment):.*/gm

export const gridEngineNative: NativeDialect = {
  environment: { LC_ALL: 'C', TZ: 'UTC0' },
  jobStart: gridEngineJobStart,
  async list(shell, jobs, signal) {
    const users = [...new Set(jobs.map(({ user }) => user))].join(',')
    const text = await shell.output(['qstat', '-xml', '-s', 'prs', '-u', users], signal)
    const rows = parseJobs(text, ownerAsTag)
    if (!rows) throw unreadable('qstat', text)
    return rows.map((row) => listedRow(row, 1))
  },
  async history(shell, jobs, signal) {
    const rows: BatchRow[][] = []
    for (const [user, own] of [...Map.groupBy(jobs, (one) => one.user)].slice(0, usersPerRound)) {
      const selection = own.length === 1 ? ['-j', String(own[0]!.id)] : ['-d', '30', '-j']
      const result = await shell.run({ argv: ['qacct', '-o', user, ...selection] }, signal)
      if (result.code === 0) rows.push(parseAccounting(result.stdout, ownerAsTag))
    }
    return rows
      .flat()
      .map((row) => listedRow(row, 1))
      .toReversed()
  },
  async control(shell, command, signal) {
    if (command.verb === 'signal') return 'Grid Engine cannot send a signal to a job'
    const program = {
      cancel: ['qdel'],
      hold: ['qhold'],
      release: ['qrls'],
      requeue: ['qmod', '-rj'],
      suspend: ['qmod', '-sj'],
      resume: ['qmod', '-usj'],
    }[command.verb]
    const result = await shell.run({ argv: [...program, ...namesOf(command)] }, signal)
    const output = `${result.stdout}\n${result.stderr}`.trim()
    if (result.code !== 0 && isUnreachable(output)) throw failed(program[0]!, result)
    if (/does not exist|is already/.test(output)) return undefined
    // qmod exits with 0 even if it had no effect.
    const isRefused = result.code !== 0 || /denied|not restartable|can not be applied/i.test(output)
    return isRefused ? output : undefined
  },
  settings: async (shell, { id }, signal) =>
    (await details(shell, id, signal)).map((text) => text.match(settingLines)?.join('\n') ?? ''),
  requests: {
    dialect: 'grid_engine',
    read: async (shell, { id }, signal) => (await details(shell, id, signal)).map(requestOf),
  },
  // A job that depends on another starts however that one has ended.
  settle: cancelPlaceholders,
}

async function details(shell: NativeShell, id: number, signal: AbortSignal): Promise<string[]> {
  const result = await shell.run({ argv: ['qstat', '-j', String(id)] }, signal)
  if (result.code === 0) return [result.stdout]
  if (/do not exist/.test(result.stdout + result.stderr)) return []
  throw failed('qstat', result)
}

/** All tasks of an array have one record. Its resources have the syntax of `qsub -l`. */
function requestOf(text: string): TaskRequest {
  const resources = /^hard[ _]resource_list: *(.*)/m.exec(text)?.[1]?.trim().split(',') ?? []
  const optionsOf = (list: readonly string[]): JobOptions => {
    const read = readArguments('grid_engine', ['-l', list.join(',')])
    return read.ok ? read.value.options : {}
  }
  return {
    isPending: true,
    walltimeSeconds: optionsOf(resources.filter((one) => /^[hs]_rt=/.test(one))).walltimeSeconds,
    cores: Number(/^parallel environment:.* range: *(\d+)/m.exec(text)?.[1] ?? 1),
    // Separately, because a resource that only this cluster has is an error.
    memoryMib: { core: Math.max(0, ...resources.map((one) => optionsOf([one]).memoryMib ?? 0)) },
  }
}

function ownerAsTag(_name: string, owner: string): string {
  return owner
}

function namesOf({ id, tasks }: NativeTarget): string[] {
  return tasks ? tasks.map((range) => `${id}.${formatRanges([range])}`) : [String(id)]
}
