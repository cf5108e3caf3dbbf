// Emulates the LSF commands `bsub`, `bkill`, `bstop` and `bresume`, and the cluster queries
// `bparams`, `bqueues`, `bhosts`, `lshosts` and `lsid`.

import { readFileSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { limits } from '../../../protocol/base/limits.ts'
import type { Context } from '../../base/command.ts'
import { CommandFailure, exitCodes } from '../../base/failure.ts'
import { keepExitCodeOf } from '../../base/terminal.ts'
import { withTasks } from '../../batch/job-ids.ts'
import { submitNative } from '../../batch/native/submit-native.ts'
import { findLines } from '../../batch/rows.ts'
import { submitBatch } from '../../batch/submission.ts'
import { waitForJob } from '../../batch/wait.ts'
import { badUsage, getopt, type Parsed } from '../batch/getopt.ts'
import { sendToEachJob, signalOf, type ControlRequest } from '../batch/job-requests.ts'
import { lsfQueue, lsfStat } from './fields.ts'
import { isNamed, rejectGroups, unknownCode } from './jobs.ts'

export async function bsub(context: Context, args: readonly string[]): Promise<number> {
  const read = await submitNative(context, 'lsf', args)
  if (typeof read === 'number') return read
  const { job, directives } = read
  const { out, err, env } = context.terminal
  await warnIfScript(context, directives.operands[0])
  const id = read.id ?? (await submitBatch(context, job)).id
  keepExitCodeOf('bsub')
  const { queue } = directives.options
  const stream = env['BSUB_STDERR'] === undefined ? out : err
  const print = async (text: string): Promise<void> => {
    if (env['BSUB_QUIET'] === undefined) await stream.write(text)
  }
  await print(
    queue === undefined
      ? `Job <${id}> is submitted to default queue <${lsfQueue}>.\n`
      : `Job <${id}> is submitted to queue <${queue}>.\n`,
  )
  if (!directives.switches.wait) return exitCodes.done
  await print('<<Waiting for dispatch ...>>\n')
  let startReported = false
  const code = await waitForJob(context, id, async (lines) => {
    const site = lines.find((line) => line.site !== '')?.site
    if (startReported || site === undefined) return
    startReported = true
    await print(`<<Starting on ${site}>>\n`)
  })
  if (env['BSUB_QUIET2'] === undefined) await out.write('<<Job is finished>>\n')
  return code
}

/** Warns that `bsub FILE` runs FILE as a command, which is rarely intended for a job script. */
async function warnIfScript({ terminal }: Context, word: string | undefined): Promise<void> {
  const path = resolve(terminal.cwd, word ?? '')
  const status = word === undefined ? undefined : statSync(path, { throwIfNoEntry: false })
  if (!status?.isFile() || status.size > limits.scriptBytes) return
  const isScript = /^\s*#\s*BSUB\s*-/m.test(readFileSync(path, 'latin1'))
  const isProgram = (status.mode & 0o111) !== 0
  if (isProgram && !isScript) return
  const what = isScript ? 'its #BSUB lines are ignored' : 'it is not executable'
  await terminal.err.write(
    `bsub: ${word} is run as a command, and ${what}; use 'bsub < ${word}' to submit a job script\n`,
  )
}

function controlRequest(
  command: string,
  verb: ControlRequest['verb'],
  action: string,
): ControlRequest {
  return {
    command,
    verb,
    unknownCode,
    unknown: (text) => `Job <${text}>: No matching job found`,
    done: (text) => `Job <${text}> is being ${action}`,
  }
}

/**
 * Returns the ids that the arguments select. With only a filter option, this is the user's most
 * recent matching job; with the id `0`, it is all matching jobs.
 */
export async function selectedIds(
  context: Context,
  command: string,
  parsed: Parsed,
): Promise<readonly string[]> {
  const named = parsed.operands.filter((word) => word !== '0')
  if (named.length > 0) return named
  rejectGroups(command, parsed)
  if (parsed.operands.length === 0 && !['J', 'u', 'q', 'm'].some(parsed.has)) {
    throw badUsage(command, 'Job ID is not specified; use 0 for all of your jobs')
  }
  const [name, tasks] = parsed.value('J')?.replace(/\]$/, '').split('[') ?? []
  const { lines } = await findLines(context, { state: 'open' })
  const matching = lines.filter(
    (line) =>
      (parsed.has('u') ? parsed.value('u') === line.row.user : line.record !== undefined) &&
      isNamed(line, name) &&
      (!parsed.has('m') || line.site === parsed.value('m')) &&
      (!parsed.has('q') || (line.row.queue || lsfQueue) === parsed.value('q')),
  )
  const [last] = matching.toSorted((a, b) => b.row.submittedEpochMs - a.row.submittedEpochMs)
  const selected =
    parsed.operands.length > 0 ? matching : matching.filter(({ id }) => id === last?.id)
  return [...new Set(selected.map(({ id }) => withTasks(id, tasks)))]
}

const selectionOptions = ['J - =', 'u - =', 'q - =', 'm - =', 'g - =']
export const controlOptions = {
  bkill: [...selectionOptions, 's - =', 'd -', 'r -', 'b -', 'l -'],
  bstop: [...selectionOptions, 'a -', 'd -'],
} as const

export async function bkill(context: Context, args: readonly string[]): Promise<number> {
  const parsed = getopt(args, {
    command: 'bkill',
    words: true,
    options: controlOptions.bkill,
  })
  const ids = await selectedIds(context, 'bkill', parsed)
  const name = parsed.value('s')?.replace(/^SIG/, '')
  if (name === undefined || name === 'KILL' || name === '9') {
    return sendToEachJob(context, ids, controlRequest('bkill', 'cancel', 'terminated'))
  }
  const request = controlRequest('bkill', 'signal', 'signaled')
  return sendToEachJob(context, ids, { ...request, params: { signal: signalOf('bkill', name) } })
}

/**
 * Creates `bstop`, which holds pending jobs and suspends running ones, or its inverse `bresume`.
 */
export function bstopOf(stop: boolean) {
  return async (context: Context, args: readonly string[]): Promise<number> => {
    const command = stop ? 'bstop' : 'bresume'
    const parsed = getopt(args, {
      command,
      words: true,
      options: controlOptions.bstop,
    })
    const ids = await selectedIds(context, command, parsed)
    const { lines, named } = await findLines(context, { ids, state: 'open' })
    let worst = 0
    for (const id of ids) {
      const own = lines.filter(({ row }) => row.job === named.get(id)?.job)
      const placed = own.some(({ state }) => state === 'running' || state === 'suspended')
      const verb = stop ? (placed ? 'suspend' : 'hold') : placed ? 'resume' : 'release'
      worst = Math.max(
        worst,
        await sendToEachJob(
          context,
          [id],
          controlRequest(command, verb, stop ? 'stopped' : 'resumed'),
        ),
      )
    }
    return worst
  }
}

export async function bparams(context: Context, args: readonly string[]): Promise<number> {
  const parsed = getopt(args, { command: 'bparams', words: true, options: ['a -', 'l -'] })
  const rows =
    parsed.has('a') || parsed.has('l')
      ? [
          ['DEFAULT_QUEUE', lsfQueue],
          ['CLEAN_PERIOD', '3600'],
          ['MAX_JOB_ARRAY_SIZE', '100000'],
          ['RESOURCE_RESERVE_PER_SLOT', 'N'],
          ['MBD_SLEEP_TIME', '1 (seconds)'],
        ].map(([name, value]) => `    ${name} = ${value}`)
      : [`Default Queues:  ${lsfQueue}`]
  await context.terminal.out.write(`${rows.join('\n')}\n`)
  return exitCodes.done
}

export async function bqueues(context: Context, args: readonly string[]): Promise<number> {
  getopt(args, { command: 'bqueues', words: true, options: ['l -', 'w -', 'u - =', 'm - ='] })
  const { lines } = await findLines(context, { state: 'open' })
  const count = (...stats: readonly string[]): string =>
    String(lines.filter((line) => stats.includes(lsfStat(line))).length).padStart(5)
  await context.terminal.out.write(
    'QUEUE_NAME      PRIO STATUS          MAX JL/U JL/P JL/H NJOBS  PEND   RUN  SUSP \n' +
      `${lsfQueue.padEnd(15)} ${'30'.padStart(3)}  ${'Open:Active'.padEnd(14)}   -    -    -    - ` +
      `${count('PEND', 'PSUSP', 'RUN', 'USUSP')} ${count('PEND')} ${count('RUN')} ` +
      `${count('PSUSP', 'USUSP')} \n`,
  )
  return exitCodes.done
}

/** Returns the offers of the named sites, or of all sites if none is named. */
async function namedHosts(context: Context, names: readonly string[]) {
  const offers = await context.client().call('GET /v1/offers')
  const rows = offers.filter(({ site }) => names.length === 0 || names.includes(site))
  if (rows.length > 0) return rows
  throw new CommandFailure(unknownCode, 'not_found', `${names.join(' ')}: Bad host name`)
}

export async function bhosts(context: Context, args: readonly string[]): Promise<number> {
  const parsed = getopt(args, { command: 'bhosts', words: true, options: ['l -', 'w -', 'X -'] })
  const rows = await namedHosts(context, parsed.operands)
  const head = 'HOST_NAME          STATUS       JL/U    MAX  NJOBS    RUN  SSUSP  USUSP    RSV \n'
  await context.terminal.out.write(
    head +
      rows
        .map((row) => {
          const busy = String(row.coresTotal - row.coresFree).padStart(6)
          const status = !row.up ? 'unavail' : row.coresFree === 0 ? 'closed_Full' : 'ok'
          return (
            `${row.site.padEnd(18)} ${status.padEnd(14)} -${String(row.coresTotal).padStart(7)} ` +
            `${busy} ${busy}      0      0      0\n`
          )
        })
        .join(''),
  )
  return exitCodes.done
}

/** Shows the static resources of each site. bhosts shows the load. */
export async function lshosts(context: Context, args: readonly string[]): Promise<number> {
  const parsed = getopt(args, { command: 'lshosts', words: true, options: ['w -', 'l -', 'T -'] })
  const rows = await namedHosts(context, parsed.operands)
  const head = 'HOST_NAME      type    model  cpuf ncpus maxmem maxswp server RESOURCES\n'
  await context.terminal.out.write(
    head +
      rows
        .map(
          (row) =>
            `${row.site.padEnd(14)} LINUX64 gridnode 1.0 ${String(row.coresTotal).padStart(5)} ` +
            `${`${row.memoryMibTotal}M`.padStart(6)}      -    Yes ()\n`,
        )
        .join(''),
  )
  return exitCodes.done
}

/** Prints the version, which callers use to detect whether bjobs supports JSON. */
export async function lsid(context: Context): Promise<number> {
  const { site, federationName } = await context.client().call('GET /v1/info')
  await context.terminal.out.write(
    'IBM Spectrum LSF Standard 10.1.0.12, in the words of gridnode\n' +
      `\nMy cluster name is ${federationName}\nMy master name is ${site}\n`,
  )
  return exitCodes.done
}
