// Emulates the POSIX batch commands `qdel`, `qhold`, `qrls`, `qsig`, `qmove`, `qrerun`, `qalter`
// and `qmsg`.

import { parseSiteName, type SiteName } from '../../../protocol/base/ids.ts'
import { formatDirectiveError, readArguments } from '../../../protocol/scripts/directives.ts'
import type { Context } from '../../base/command.ts'
import { failure } from '../../base/failure.ts'
import { withTasks } from '../../batch/job-ids.ts'
import { refused } from '../../batch/script.ts'
import type { RequestParams } from '../../jobs/job-home.ts'
import { badUsage, getopt } from '../batch/getopt.ts'
import { alterJobs, sendToEachJob, signalOf, type ControlRequest } from '../batch/job-requests.ts'
import { unknownJobCode } from './commands.ts'
import { pbsQueue, type PbsFlavor } from './fields.ts'

export const controlOptions = {
  qdel: ['wait W =', 'message m =', 'purge p', 'history x', 'array t ='],
  qhold: ['holds h =', 'array t ='],
  qsig: ['signal s =', 'async a'],
  qrerun: ['force f', 'wait W ='],
} as const

function controlRequest(
  command: string,
  flavor: PbsFlavor,
  verb: ControlRequest['verb'],
  constraint?: RequestParams,
): ControlRequest {
  const error = flavor === 'torque' ? 'Error ' : ''
  return {
    command,
    verb,
    ...(constraint && { params: constraint }),
    unknownCode: unknownJobCode,
    unknown: (text) => `${command}: Unknown Job Id ${error}${text}`,
  }
}

function idsOf(command: string, operands: readonly string[]): readonly string[] {
  if (operands.length === 0) throw badUsage(command, 'expected a job id')
  return operands
}

export function qdelOf(flavor: PbsFlavor) {
  return async (context: Context, args: readonly string[]): Promise<number> => {
    const parsed = getopt(args, {
      command: 'qdel',
      options: controlOptions.qdel,
    })
    const ids = idsOf('qdel', parsed.operands).map((id) => withTasks(id, parsed.value('array')))
    return sendToEachJob(context, ids, controlRequest('qdel', flavor, 'cancel'))
  }
}

/**
 * Returns whether `-h` selects the user hold. `-h n` changes nothing; system and operator holds are
 * rejected.
 */
function selectsUserHold(command: string, text: string | undefined): boolean {
  if (text === undefined || /^[un]+$/.test(text)) return text === undefined || text.includes('u')
  throw badUsage(command, `-h ${text}: only user holds (u) are supported`)
}

export function qholdOf(flavor: PbsFlavor, verb: 'hold' | 'release') {
  const command = verb === 'hold' ? 'qhold' : 'qrls'
  return async (context: Context, args: readonly string[]): Promise<number> => {
    const parsed = getopt(args, { command, options: controlOptions.qhold })
    const ids = idsOf(command, parsed.operands).map((id) => withTasks(id, parsed.value('array')))
    if (!selectsUserHold(command, parsed.value('holds'))) return 0
    return sendToEachJob(context, ids, controlRequest(command, flavor, verb))
  }
}

export function qsigOf(flavor: PbsFlavor) {
  return async (context: Context, args: readonly string[]): Promise<number> => {
    const parsed = getopt(args, { command: 'qsig', options: controlOptions.qsig })
    const ids = idsOf('qsig', parsed.operands)
    const name = (parsed.value('signal') ?? 'TERM').replace(/^SIG/, '')
    if (name === 'suspend' || name === 'resume') {
      return sendToEachJob(context, ids, controlRequest('qsig', flavor, name))
    }
    return sendToEachJob(
      context,
      ids,
      controlRequest('qsig', flavor, 'signal', { signal: signalOf('qsig', name) }),
    )
  }
}

/** Moves jobs to a queue or to a site: `queue`, `@site`, `queue@site`. */
export function qmoveOf(flavor: PbsFlavor) {
  return async (context: Context, args: readonly string[]): Promise<number> => {
    const [to, ...ids] = getopt(args, { command: 'qmove', options: [] }).operands
    if (to === undefined) throw badUsage('qmove', 'expected a destination and job ids')
    idsOf('qmove', ids)
    const [queue = '', server] = to.split('@')
    if (server !== undefined) {
      const site = parseSiteName(server)
      if (!site) throw badUsage('qmove', `${server} is not a valid site name`)
      const moved = await sendToEachJob(
        context,
        ids,
        controlRequest('qmove', flavor, 'move', { sites: [site] as SiteName[] }),
      )
      if (moved !== 0 || queue === '') return moved
    }
    if (queue === pbsQueue) return 0
    return sendToEachJob(
      context,
      ids,
      controlRequest('qmove', flavor, 'alter', { change: { queue } }),
    )
  }
}

export function qrerunOf(flavor: PbsFlavor) {
  return async (context: Context, args: readonly string[]): Promise<number> => {
    const parsed = getopt(args, { command: 'qrerun', options: controlOptions.qrerun })
    return sendToEachJob(
      context,
      idsOf('qrerun', parsed.operands),
      controlRequest('qrerun', flavor, 'requeue'),
    )
  }
}

export async function qmsg(): Promise<number> {
  throw failure('unsupported', 'qmsg: writing a message to the output of a job is not supported')
}

export function qalterOf(flavor: PbsFlavor) {
  return async (context: Context, args: readonly string[]): Promise<number> => {
    const read = readArguments(flavor, args)
    if (!read.ok) throw refused('qalter', read.refusal.faults.map(formatDirectiveError))
    const { options, operands } = read.value
    const ids = idsOf('qalter', operands)
    return alterJobs(context, ids, options, (verb) => controlRequest('qalter', flavor, verb))
  }
}
