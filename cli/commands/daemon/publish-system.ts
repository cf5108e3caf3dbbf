// `gridnode admin publish-system`: has the daemon pack a compute node's system for the site's jobs.

import type {
  OmissionReason,
  SystemChoice,
  SystemChoices,
  SystemLayer,
  SystemPreview,
} from '../../../protocol/api/system-layer.ts'
import { formatBytes, plural } from '../../../protocol/base/units.ts'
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
    "Runs an unprivileged job that packs the unmodified files of the distribution's packages in a " +
    "compute node's /usr and /etc, and the other files that you choose. " +
    `Jobs of this site then run on these files at other sites, whatever their distribution. ${systemCaveat}`,
  options: {
    preview: { kind: 'flag', help: 'publish nothing, and list the files that you can choose' },
    include: {
      kind: 'list',
      value: 'NAME',
      help: 'also send this file, directory, package or vendor of the preview',
    },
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
    ['gridnode admin publish-system --preview', 'see what would be left out'],
    ['gridnode admin publish-system --include /etc/profile.d', 'publish it with these files'],
    ['gridnode admin publish-system', 'publish it, also after an update of the nodes'],
    ['gridnode admin publish-system --show', 'list what was left out'],
  ],
  notes:
    'Your choices apply again until you withdraw the system, but not to a file that is new or has changed. ' +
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
const choiceTitles: Readonly<Record<SystemChoice['kind'], string>> = {
  unpackaged: 'in no package',
  modified: 'changed since their package was installed',
  foreign: "packages that are not the distribution's",
}

async function runPublishSystem(context: Context): Promise<number> {
  const { args } = context
  rejectWords(args)
  const [shows, withdraws] = [args.flag('show'), args.flag('withdraw')]
  const previews = args.flag('preview')
  if (shows && withdraws) throw usageFailure('--show and --withdraw cannot be combined')
  if ((shows || withdraws) && (previews || args.list('include').length > 0))
    throw usageFailure('--preview and --include cannot be combined with --show or --withdraw')
  if (withdraws) await context.client().call('POST /v1/system/withdraw', { body: {} })
  else if (!shows && !(await pack(context))) return exitCodes.interrupted
  const response = await context.client().call('GET /v1/system')
  const layer = previews ? response.preview : response.layer
  await printResult(context, response, () =>
    layer
      ? layerText(layer, shows || previews ? Infinity : shownPathsMax)
      : 'no system is published\n',
  )
  return exitCodes.done
}

/** Returns false if the user has interrupted it. */
async function pack(context: Context): Promise<boolean> {
  const { args, terminal, json } = context
  const [include, client] = [args.list('include'), context.client()]
  const body = {
    ...probeRequest(context, '2h'),
    ...(include.length > 0 && { include }),
    ...(args.flag('preview') && { action: 'preview' as const }),
  }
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

function layerText(layer: SystemLayer | SystemPreview, pathsMax: number): string {
  const { node, entries, sizeBytes, listedEpochMs, omitted, chosen, unchosen } = layer
  const section = (title: string, all: readonly string[]): string[] => {
    const more = all.length > pathsMax ? [`and ${all.length - pathsMax} more (--show)`] : []
    const shown = [...all.slice(0, pathsMax), ...more].map((line) => `  ${line}`)
    return all.length > 0 ? [`${title}:`, ...shown] : []
  }
  const sections = (state: string, { listed, files }: SystemChoices = { listed: [], files: 0 }) => {
    const unlisted = listed.reduce((rest, one) => rest - one.files, files)
    return [
      ...Object.entries(choiceTitles).flatMap(([kind, title]) =>
        section(`${state} (${title})`, listed.filter((one) => one.kind === kind).map(choiceText)),
      ),
      ...(unlisted > 0 ? [`${state}: ${plural(unlisted, 'more file')}`] : []),
    ]
  }
  const day = new Date(listedEpochMs).toISOString().slice(0, 10)
  const state = 'key' in layer ? `published on ${day}` : 'preview, not published'
  const lines = [
    `system of ${node}, ${state}: ${entries} files, ${formatBytes(sizeBytes)}`,
    ...Object.entries(titles).flatMap(([reason, title]) =>
      section(`left out (${title})`, omitted[reason as OmissionReason]?.toSorted() ?? []),
    ),
    ...sections('chosen', chosen),
    ...sections('not chosen', unchosen),
  ]
  if (unchosen.files)
    lines.push(
      'Jobs lack what is not chosen. Check it for passwords and licenses, then use --include NAME.',
    )
  if ('key' in layer && layer.suspended)
    lines.push(`SUSPENDED: ${layer.suspended}; publish it again`)
  return lines.map((line) => `${printable(line)}\n`).join('')
}

function choiceText({ name, vendor, files, sizeBytes, mayBeLicensed }: SystemChoice): string {
  const notes = [
    ...(files > 1 ? [`${files} files, ${formatBytes(sizeBytes)}`] : []),
    ...(vendor === undefined ? [] : [`from ${vendor}`]),
    ...(mayBeLicensed ? ['may be licensed'] : []),
  ]
  return notes.length > 0 ? `${name}  (${notes.join('; ')})` : name
}
