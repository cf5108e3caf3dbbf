// `gridnode offers`: lists what the sites of the federation have, as this node knows it.

import type { OfferRow } from '../../node/http/api/jobs.ts'
import { compareBytes } from '../../protocol/base/ids.ts'
import { formatBytes, formatDuration } from '../../protocol/base/units.ts'
import { offeredGpuModels } from '../../protocol/rules/jobs/gpu-model.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, failure, usageFailure } from '../base/failure.ts'
import { clockText, credits, jsonText, printable, table } from '../base/output.ts'

export const offers: Command = {
  usage: ['[options] [SITE...]'],
  about:
    'What each site has, has free and charges, by its newest signed offer: CORE-HOUR is its ' +
    'posted price, ASKS what it asks of this site now. With SITE: all of that, with the ' +
    'attributes that expressions can ask for. * marks this site. Under FREE ' +
    'stands down, frozen (proven to have lied) or drained for a site that takes nothing now, ' +
    'and from 18:00 for one that has guests from then on.',
  options: {
    where: { kind: 'value', short: 'w', value: 'EXPR', help: 'only sites for which EXPR is true' },
    attributes: { kind: 'flag', help: 'list the names that expressions may use' },
  },
  examples: [
    ['gridnode offers', 'all sites'],
    ["gridnode offers --where 'cores_free >= 8 && speed_permille > 1000'", 'who could start now'],
    ['gridnode offers --where \'"gcc" in software\'', 'who has gcc'],
    ['gridnode offers site-b.example', 'one site in full'],
  ],
  run: runOffers,
}

async function runOffers(context: Context): Promise<number> {
  const { args, terminal, json } = context
  if (args.flag('attributes')) return listAttributes(context)
  const where = args.value('where')
  if (where?.trim() === '') throw usageFailure('--where: the expression is empty')
  if (where !== undefined) {
    // A longer expression would exceed the limit of request headers before the daemon checks it.
    const { requirementBytesMax } = await import('../../protocol/rules/jobs/requirements.ts')
    if (Buffer.byteLength(where) > requirementBytesMax) {
      throw usageFailure(`--where: expected at most ${requirementBytesMax} bytes`)
    }
  }
  const all = await context.client().get<readonly OfferRow[]>('/v1/offers', { where })
  const rows = args.words.length === 0 ? all : all.filter((row) => args.words.includes(row.site))
  const unknown = args.words.find((word) => !all.some((row) => row.site === word))
  if (unknown !== undefined) {
    const known = all.map((row) => row.site).join(', ') || 'none'
    throw failure('not_found', `no offer of '${unknown}' is known; known are: ${known}`)
  }
  if (json) await terminal.out.write(jsonText(rows))
  else if (args.words.length > 0) {
    await terminal.out.write(rows.map((row) => offerText(context, row)).join('\n'))
  } else await terminal.out.write(offersText(context, rows, where))
  return exitCodes.done
}

function offersText(context: Context, rows: readonly OfferRow[], where?: string): string {
  const { style, terminal } = context
  if (rows.length === 0) {
    return where === undefined
      ? "no offers are known yet. 'gridnode peers' shows who is connected.\n"
      : 'no offer meets the expression.\n'
  }
  const marked = rows.toSorted(
    (a, b) => Number(b.own) - Number(a.own) || compareBytes(a.site, b.site),
  )
  const reasons = marked
    .flatMap((row) => row.reasons ?? [])
    .map((reason) => `${printable(reason)}\n`)
  return (
    table(
      [
        { title: 'SITE', shrinkTo: 10 },
        { title: 'FREE', align: 'right' },
        { title: 'CORES', align: 'right' },
        { title: 'MEMORY', align: 'right' },
        { title: 'WAITING', align: 'right' },
        { title: 'SPEED', align: 'right' },
        { title: 'CORE-HOUR', align: 'right' },
        { title: 'ASKS', align: 'right' },
        { title: 'LONGEST', align: 'right' },
        { title: 'BY', shrinkTo: 5 },
      ],
      marked.map((row) => [
        `${row.site}${row.own ? '*' : ''}`,
        stateText(row, terminal.nowEpochMs()) ?? String(row.coresFree),
        String(row.coresTotal),
        formatBytes(row.memoryMibTotal * 2 ** 20),
        String(row.tasksQueued),
        speedText(row.speedPermille),
        credits(row.rateCoreHour),
        credits(row.askedCoreHour),
        formatDuration(row.walltimeSecondsMax),
        row.scheduler,
      ]),
      { width: terminal.out.columns(), style },
    ) + reasons.join('')
  )
}

/** Why a site gets no work. The offer of a drained site has tasks of 0 cores. */
function stateText(
  { own, frozen, up, guestsFromEpochMs: from, coresPerTaskMax }: OfferRow,
  nowEpochMs: number,
): string | undefined {
  if (frozen) return 'frozen'
  if (!own && !up) return 'down'
  if (from !== undefined) return `from ${clockText(from, nowEpochMs)}`
  return coresPerTaskMax === 0 ? 'drained' : undefined
}

/** A loaded site asks more than its posted price. Then both are shown. */
function askedPrice({ factorPermille }: OfferRow, posted: string): string {
  if (factorPermille === 1_000 || posted === '0') return credits(posted)
  const asked = String((BigInt(posted) * BigInt(factorPermille)) / 1_000n)
  return `${credits(asked)} (posted ${credits(posted)})`
}

/** `1.5x` the reference core. */
function speedText(permille: number): string {
  const digits = String(permille % 1000)
    .padStart(3, '0')
    .replace(/0{1,2}$/, '')
  return `${Math.floor(permille / 1000)}.${digits}x`
}

function offerText(context: Context, row: OfferRow): string {
  const { style, terminal } = context
  const facts: (readonly [string, string])[] = [
    ['cores', `${row.coresFree} free of ${row.coresTotal}, at most ${row.coresPerTaskMax} a task`],
    [
      'memory',
      `${mib(row.memoryMibFree)} free of ${mib(row.memoryMibTotal)}, ` +
        `at most ${mib(row.memoryMibPerTaskMax)} a task`,
    ],
    ...gpuFacts(row),
    ['tasks', `${row.tasksRunning} running, ${row.tasksQueued} waiting`],
    ['walltime', `at most ${formatDuration(row.walltimeSecondsMax)}`],
    ...(row.resultsMibMax === undefined
      ? []
      : [['results', `at most ${mib(row.resultsMibMax)} a task`] as const]),
    ...(row.largest ?? []).map(
      ({ cores, memoryMib, walltimeSeconds }) =>
        [
          'together',
          `${cores} cores, ${mib(memoryMib)}, ${formatDuration(walltimeSeconds)}`,
        ] as const,
    ),
    ['speed', `${speedText(row.speedPermille)} the reference core`],
    [
      'prices',
      `${askedPrice(row, row.rateTask)} cr a task, ` +
        `${askedPrice(row, row.rateCoreHour)} cr a core-hour, ` +
        `${askedPrice(row, row.rateGibHour)} cr a GiB-hour` +
        `${(row.prices?.length ?? 0) > 1 ? `; all: gridnode prices ${row.site}` : ''}`,
    ],
    ['scheduler', row.scheduler],
    ['offer', `number ${row.sequence}, ends in ${formatDuration(row.expiresInSeconds)}`],
    ...Object.entries(row.attributes).map(([name, value]) => [name, String(value)] as const),
  ]
  for (const reason of row.reasons ?? []) facts.push(['note', reason])
  if (row.frozen) facts.push(['evidence', 'there is proof that it lied; it is not asked'])
  const width = Math.max(...facts.map(([name]) => name.length))
  const state = stateText(row, terminal.nowEpochMs())
  const where = `${row.own ? ' (this site)' : ''}${state === undefined ? '' : ` (${state})`}`
  const lines = facts.map(
    ([name, text]) => `  ${style.dim(name.padEnd(width))}  ${printable(text)}`,
  )
  return `${style.bold(row.site)}${where}\n${lines.join('\n')}\n`
}

function gpuFacts({ gpusTotal, gpusFree = 0, attributes }: OfferRow): [string, string][] {
  if (gpusTotal === undefined) return []
  const models = offeredGpuModels(attributes).join(', ')
  return [['GPUs', `${gpusFree} free of ${gpusTotal}${models === '' ? '' : `: ${models}`}`]]
}

function mib(count: number): string {
  return formatBytes(count * 2 ** 20)
}

async function listAttributes(context: Context): Promise<number> {
  const { requirementAttributes } = await import('../../protocol/rules/jobs/requirements.ts')
  const { terminal, json, style } = context
  const entries = Object.entries(requirementAttributes)
  await terminal.out.write(
    json
      ? jsonText(requirementAttributes)
      : table(
          [{ title: 'NAME' }, { title: 'KIND' }, { title: 'MEANING', shrinkTo: 20 }],
          entries.map(([name, { kind, help }]) => [name, kind, help]),
          { width: terminal.out.columns(), style },
        ),
  )
  return exitCodes.done
}
