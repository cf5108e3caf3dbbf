// `gridnode admin publish-system`: has the daemon pack a compute node's system for the site's jobs.

import type { OmissionReason, SystemLayer } from '../../../protocol/api/system-layer.ts'
import { formatBytes } from '../../../protocol/base/units.ts'
import { rejectWords } from '../../base/arguments.ts'
import { printResult, wrap, type Command, type Context } from '../../base/command.ts'
import { exitCodes, failure, usageFailure } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { probeRequest } from './probe.ts'

export const systemCaveat =
  'Other sites receive copies of these files. Check that their licenses allow this: the terms of ' +
  'a commercial distribution, such as RHEL or SLES, may not.'

export const publishSystem: Command = {
  usage: ['[options]'],
  about:
    "Runs an unprivileged job that packs a compute node's /usr and selected settings from /etc. " +
    `Jobs of this site then run on these files at other sites, whatever their distribution. ${systemCaveat}`,
  options: {
    show: { kind: 'flag', help: 'only show what is published, and what was left out' },
    withdraw: { kind: 'flag', help: 'stop sending the system with new jobs; queued jobs keep it' },
    timeout: {
      kind: 'value',
      short: 't',
      value: 'TIME',
      help: 'give up after this time (default: 2h)',
    },
    'job-account': {
      kind: 'value',
      value: 'NAME',
      help: 'run the job under this account of accounts.map',
    },
  },
  examples: [
    ['gridnode admin publish-system', 'publish it, also after an update of the nodes'],
    ['gridnode admin publish-system --show', 'list what was left out'],
  ],
  notes:
    'Only world-readable files are packed. Keys, credentials, drivers, scheduler commands, ' +
    'data.no_export and data.licensed_modules are left out. The layer is suspended if these ' +
    "settings later cover one of its files, or if 'gridnode admin probe' finds other packages.",
  run: runPublishSystem,
}

const pollMs = 500
const shownPathsMax = 10
const titles: Readonly<Record<OmissionReason, string>> = {
  credential: 'keys and credentials',
  licensed: 'data.licensed_modules',
  no_export: 'data.no_export',
  unreadable: 'not world-readable',
  mounted: 'other file systems',
  driver: 'drivers, kernel modules and firmware',
  scheduler: 'scheduler commands',
}

async function runPublishSystem(context: Context): Promise<number> {
  const { args } = context
  rejectWords(args)
  const [shows, withdraws] = [args.flag('show'), args.flag('withdraw')]
  if (shows && withdraws) throw usageFailure('--show and --withdraw cannot be combined')
  if (withdraws) await context.client().call('POST /v1/system/withdraw', { body: {} })
  else if (!shows && !(await pack(context))) return exitCodes.interrupted
  const response = await context.client().call('GET /v1/system')
  await printResult(context, response, () =>
    response.layer
      ? layerText(response.layer, shows ? Infinity : shownPathsMax)
      : 'no system is published\n',
  )
  return exitCodes.done
}

/** Returns false if the user has interrupted it. */
async function pack(context: Context): Promise<boolean> {
  const { terminal, json } = context
  const [body, client] = [probeRequest(context, '2h'), context.client()]
  let isInterrupted = false
  const undo = terminal.onStop(() => (isInterrupted = true))
  try {
    let packing = await client.call('POST /v1/system', { body })
    if (!json)
      await terminal.err.write(`${wrap(systemCaveat, 80).join('\n')}\nwaiting for the job\n`)
    for (let isCancelled = false; packing.state === 'running';) {
      if (isInterrupted && !isCancelled) await client.call('POST /v1/probe/cancel', { body: {} })
      isCancelled = isInterrupted
      await terminal.sleep(pollMs)
      const latest = (await client.call('GET /v1/system')).packing
      if (!latest) throw failure('conflict', 'the daemon has restarted; publish the system again')
      packing = latest
    }
    if (packing.state === 'passed' || isInterrupted) return packing.state === 'passed'
    const [check] = packing.jobs.flatMap((job) => job.checks)
    const why = check ? `${check.text}; ${check.todo}` : 'it was cancelled or exceeded --timeout'
    throw failure('conflict', `cannot publish the system: ${why}`)
  } finally {
    undo()
  }
}

function layerText(layer: SystemLayer, pathsMax: number): string {
  const { node, entries, sizeBytes, listedEpochMs, omitted, suspended } = layer
  const day = new Date(listedEpochMs).toISOString().slice(0, 10)
  const lines = Object.entries(titles).flatMap(([reason, title]) => {
    const paths = omitted[reason as OmissionReason]?.toSorted() ?? []
    const more = paths.length > pathsMax ? [`and ${paths.length - pathsMax} more (--show)`] : []
    const shown = [...paths.slice(0, pathsMax), ...more].map((path) => `  ${path}`)
    return paths.length > 0 ? [`left out (${title}):`, ...shown] : []
  })
  lines.unshift(
    `system of ${node}, published on ${day}: ${entries} files, ${formatBytes(sizeBytes)}`,
  )
  if (suspended) lines.push(`SUSPENDED: ${suspended}; publish it again`)
  return lines.map((line) => `${printable(line)}\n`).join('')
}
