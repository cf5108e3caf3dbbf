// Emulates `scancel`: cancels or signals the jobs that ids or filters select.

import { isSameProject } from '../../../protocol/rules/jobs/users/project-name.ts'
import type { Context } from '../../base/command.ts'
import { signalNumber } from '../../base/signals.ts'
import { splitIds } from '../../batch/job-ids.ts'
import { findLines, hasEnded, idsOfLines, isOwn } from '../../batch/rows.ts'
import { badUsage, getopt, withVariables } from '../batch/getopt.ts'
import { sendToEachJob, signalOf, type ControlRequest } from '../batch/job-requests.ts'
import { atSites, sitesOfClusters } from './clusters.ts'
import { partition, qos, slurmStates } from './fields.ts'

const scancelOptions = [
  'user u =',
  'me -',
  'name n =',
  'jobname - =',
  'state t =',
  'partition p =',
  'quiet Q',
  'verbose v',
  'full f',
  'batch b',
  'signal s =',
  'interactive i',
  'account A =',
  'hurry H',
  'ctld -',
  'cron -',
  'clusters M =',
  'nodelist w =',
  'qos q =',
]
/** Environment variables that provide defaults for options. */
const scancelVariables: Readonly<Record<string, string>> = {
  SCANCEL_ACCOUNT: 'account',
  SCANCEL_NAME: 'name',
  SCANCEL_PARTITION: 'partition',
  SCANCEL_QOS: 'qos',
  SCANCEL_STATE: 'state',
  SCANCEL_USER: 'user',
}

export function readScancel(context: Context, args: readonly string[]) {
  const parsed = withVariables(
    getopt(args, { command: 'scancel', options: scancelOptions }),
    context.terminal.env,
    scancelVariables,
  )
  const ids = splitIds(parsed.operands)
  const filtered = [
    'user',
    'me',
    'name',
    'jobname',
    'state',
    'partition',
    'account',
    'nodelist',
    'qos',
  ].some(parsed.has)
  if (ids.length === 0 && !filtered) throw badUsage('scancel', 'No job identification provided')
  const signal = parsed.value('signal')?.replace(/^SIG/i, '').toUpperCase() ?? 'KILL'
  return { parsed, ids, filtered, signal, isCancel: signal === 'KILL' || signal === '9' }
}

export async function scancel(context: Context, args: readonly string[]): Promise<number> {
  const { parsed, ids, filtered, signal, isCancel } = readScancel(context, args)
  const request: ControlRequest = {
    ...(isCancel
      ? { verb: 'cancel' }
      : { verb: 'signal', params: { signal: signalOf('scancel', signal) } }),
    ...(parsed.has('verbose') && {
      announce: (text) =>
        `scancel: ${isCancel ? 'Terminating' : `Signal ${signalNumber(signal) ?? signal} to`} job ${text.replace(/(?<=\d)\[/, '_[')}`,
    }),
    command: 'scancel: error',
    quiet: parsed.has('quiet'),
    unknownCode: 1,
    unknown: (text) => `scancel: error: Kill job error on job id ${text}: Invalid job id specified`,
  }
  const sites = await sitesOfClusters(context, 'scancel', parsed.value('clusters'))
  // Explicit ids need no listing, so that many jobs can be cancelled quickly.
  if (!filtered) return sendToEachJob(context, ids, request)
  const { lines, named } = await findLines(context, {
    ...(ids.length > 0 && { ids }),
    state: 'open',
    user: parsed.value('user'),
  })
  const name = parsed.value('name') ?? parsed.value('jobname')
  const states = parsed.value('state')?.toUpperCase().split(',')
  // Ids are unique across the federation, so -M narrows only a selection by filter options.
  const selected = atSites(lines, ids.length > 0 ? undefined : sites).filter((line) => {
    const { short, long } = slurmStates[line.state]
    return (
      !hasEnded(line) &&
      (!parsed.has('me') || isOwn(context, line)) &&
      (name === undefined || line.row.name === name) &&
      (!states || states.includes(short) || states.includes(long)) &&
      (!parsed.has('partition') || partition(line) === parsed.value('partition')) &&
      (!parsed.has('account') || isSameProject(line.row.project, parsed.value('account')!)) &&
      (!parsed.has('nodelist') || parsed.value('nodelist')!.split(',').includes(line.site)) &&
      (!parsed.has('qos') || parsed.value('qos') === qos)
    )
  })
  // With ids, the lines may be only some of a job's tasks.
  const isPartial = [...named.values()].some(({ tasks }) => tasks !== undefined)
  return sendToEachJob(context, idsOfLines(selected, isPartial ? [] : lines), request)
}
